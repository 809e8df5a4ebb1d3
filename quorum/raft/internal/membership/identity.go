package membership

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kvorum/internal/kafka"
)

// ShardID identifies the Raft group of the metadata log, which is the only group.
const ShardID uint64 = 1

// ReplicaID is dragonboat's identifier for a replica. Zero means none. IDs are never reused, and a removed ID can never be added again.
type ReplicaID uint64

// Replica identifies a Raft replica by node, directory and format instance. Raft requires that a replica never forgets its vote or its log. A
// directory that was wiped and reformatted has lost both, so it must be a different replica even if its node ID and directory ID are unchanged. That
// can happen because `--initial-controllers` writes the same directory ID again.
type Replica struct {
	NodeID      kafka.NodeID
	DirectoryID kafka.DirectoryID
	// Instance is a random nonzero number that is generated each time the directory is formatted.
	Instance uint64
}

// ID derives the replica ID, which is the first nonzero 8-byte word of a hash of the directory ID and the instance. It does not depend on the node
// ID.
func (r Replica) ID() ReplicaID {
	var text [len("kvorum replica") + 16 + 8]byte
	n := copy(text[:], "kvorum replica")
	n += copy(text[n:], r.DirectoryID[:])
	binary.BigEndian.PutUint64(text[n:], r.Instance)
	sum := sha256.Sum256(text[:])
	for at := 0; at < len(sum); at += 8 {
		if id := binary.BigEndian.Uint64(sum[at:]); id != 0 {
			return ReplicaID(id)
		}
	}
	panic("raft: SHA-256 digest is all zeros")
}

// String describes the replica for use in messages.
func (r Replica) String() string {
	return fmt.Sprintf("node %d (directory %s, instance %016x)", r.NodeID, r.DirectoryID, r.Instance)
}

const addressPrefix = "kvorum"

// Address returns the string that dragonboat stores as the replica's address. It is not a network address. It encodes the replica's identity and
// never changes, because dragonboat binds a directory to it. The transport resolves the node ID in it on each dial, so a controller may change its
// host and port. The committed membership contains these strings, so every controller learns the identity of every member from the log. The directory
// ID is in hexadecimal because dragonboat lowercases addresses.
func (r Replica) Address() string {
	return fmt.Sprintf("%s/%d/%x/%016x", addressPrefix, r.NodeID, r.DirectoryID[:], r.Instance)
}

// ParseAddress is the inverse of Replica.Address.
func ParseAddress(s string) (Replica, error) {
	parts := strings.Split(s, "/")
	if len(parts) != 4 || parts[0] != addressPrefix {
		return Replica{}, fmt.Errorf("raft address %q is not of the form kvorum/node/directory/instance", s)
	}
	node, err := strconv.ParseInt(parts[1], 10, 32)
	if err != nil || node < 0 {
		return Replica{}, fmt.Errorf("raft address %q: node ID %q is not a non-negative number", s, parts[1])
	}
	var dir kafka.DirectoryID
	if raw, err := hex.DecodeString(parts[2]); err != nil || len(raw) != len(dir) || copy(dir[:], raw) == 0 {
		return Replica{}, fmt.Errorf("raft address %q: directory ID %q is not 32 hexadecimal digits", s, parts[2])
	}
	instance, err := strconv.ParseUint(parts[3], 16, 64)
	if err != nil {
		return Replica{}, fmt.Errorf("raft address %q: instance %q is not a hexadecimal number", s, parts[3])
	}
	r := Replica{NodeID: kafka.NodeID(node), DirectoryID: dir, Instance: instance}
	if r.Address() != s {
		return Replica{}, fmt.Errorf("raft address %q is not in its canonical form %q", s, r.Address())
	}
	return r, nil
}

// Sort sorts members by node ID, the order of all member lists.
func Sort(members []Replica) {
	slices.SortFunc(members, func(a, b Replica) int { return int(a.NodeID) - int(b.NodeID) })
}

// MaxControllers limits the number of members in a quorum. Each commit waits for a majority, so more than 7 brings no benefit. The limit also bounds
// every member list that a peer can send.
const MaxControllers = 15

// Peer is a controller in the configured quorum, which may be this controller.
type Peer struct {
	NodeID      kafka.NodeID
	DirectoryID kafka.DirectoryID
	// RaftAddress is the host:port to dial. It is resolved on each dial and may change across restarts.
	RaftAddress string
}
