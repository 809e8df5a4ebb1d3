package membership

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"kvorum/internal/bounded/readall"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
)

// FileName holds the state that a controller must persist in addition to Raft's files: the directory's replica identity and the agreed
// membership. docs/internals/formats/raft-files.md describes the format.
const FileName = "controllers.json"

// membershipVersion is the latest file format that this binary supports.
const membershipVersion = 1

// maxMembershipFile limits the size of the file. 15 members need 2 KiB.
const maxMembershipFile = 64 << 10

// File is the content of the membership file.
type File struct {
	Version   int          `json:"version"`
	ClusterID string       `json:"cluster_id"`
	Self      memberJSON   `json:"self"`
	Members   []memberJSON `json:"members"`
	// Change is the Raft index of the last change that Members includes. It is used to skip the older memberships that appear when the Raft log is
	// replayed from its first entry. Zero means unknown: either a joining replica has not applied its own addition yet, or an older binary wrote the
	// file.
	Change uint64 `json:"change_index"`
	// Join is true for a replica that was added to a running quorum. It starts empty and receives all state from the other replicas.
	Join bool `json:"join"`
	// Observer is true for a replica that joined as an observer, and stays true after promotion. Raft must always be started in the replica's original
	// role.
	Observer bool `json:"observer,omitempty"`
	// Removed is true once this replica has been removed from the quorum, which is permanent. Others holds the other controllers' Raft addresses at that
	// time, for rejoining as a new replica.
	Removed bool                    `json:"removed,omitempty"`
	Others  map[kafka.NodeID]string `json:"others,omitempty"`
	// Diverged describes how a leader's log conflicted with this replica's committed entries. If it is set, the replica does not start.
	Diverged string `json:"diverged,omitempty"`
	// DivergedPeers lists the other replicas that have reported such a conflict.
	DivergedPeers []ReplicaID `json:"diverged_peers,omitempty"`
	// Started is set before the first Raft message is sent or received. From then on, the Raft files must exist.
	Started bool `json:"started"`
	// The quorum's origin.
	OriginOffset kafka.Offset      `json:"origin_offset"`
	OriginEpoch  kafka.LeaderEpoch `json:"origin_epoch"`
	OriginBase   kafka.LeaderEpoch `json:"origin_base"`
}

type memberJSON struct {
	NodeID      kafka.NodeID      `json:"node_id"`
	DirectoryID kafka.DirectoryID `json:"directory_id"`
	Instance    uint64            `json:"formatting_instance"`
}

// NewFile returns the membership file of the replica self.
func NewFile(cluster string, self Replica, members []Replica, o Origin) *File {
	m := &File{
		Version: membershipVersion, ClusterID: cluster, Self: memberJSON(self),
		OriginOffset: o.End.Offset, OriginEpoch: o.End.Epoch, OriginBase: o.Base,
	}
	for _, r := range members {
		m.Members = append(m.Members, memberJSON(r))
	}
	return m
}

// Replicas returns the voters.
func (m *File) Replicas() []Replica {
	out := make([]Replica, 0, len(m.Members))
	for _, r := range m.Members {
		out = append(out, Replica(r))
	}
	return out
}

// Origin returns the state from which the quorum started.
func (m *File) Origin() Origin {
	return Origin{End: kafka.EpochOffset{Offset: m.OriginOffset, Epoch: m.OriginEpoch}, Base: m.OriginBase}
}

// firstMembership returns the membership of a new quorum. The first entries of its Raft log add one member each.
func firstMembership(cluster string, self Replica, s settled) *File {
	m := NewFile(cluster, self, s.members, s.origin)
	m.Change = uint64(len(s.members))
	return m
}

// IsAtOrBefore reports whether m is the same as, or older than, the membership that was applied at Raft index change.
func (m *File) IsAtOrBefore(members []Replica, change uint64) bool {
	switch {
	case m.Change > 0:
		return change >= m.Change
	case m.Join:
		return slices.Contains(members, Replica(m.Self))
	default:
		return change >= uint64(len(m.Members))
	}
}

// Write persists the membership atomically. If it succeeds, the file and its directory entry are fsynced. Otherwise the old file is intact.
func (m *File) Write(dir string) error {
	return nodedir.WriteJSON(filepath.Join(dir, FileName), m)
}

// Read reads a directory's membership file. It returns nil without an error if the file does not exist. It rejects a file from another
// cluster, node or instance.
func Read(dir, cluster string, self Replica) (*File, error) {
	m, path, err := Load(dir)
	if m == nil || err != nil {
		return nil, err
	}
	return m, m.Check(path, cluster, self)
}

// Load reads the membership file without validating it.
func Load(dir string) (m *File, path string, err error) {
	path = filepath.Join(dir, FileName)
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, path, nil
	}
	if err == nil && info.Size() > maxMembershipFile {
		err = fmt.Errorf("file is too large (%d bytes)", info.Size())
	}
	var text []byte
	if err == nil {
		text, err = readall.File(path)
	}
	if err != nil {
		return nil, path, nodedir.AsCorrupt(fmt.Errorf("raft: read %s: %w", path, err))
	}
	m = new(File)
	if err := nodedir.DecodeJSON(path, text, m); err != nil {
		return nil, path, fmt.Errorf("raft: %w", err)
	}
	return m, path, nil
}

// Check verifies that the file, which was read from path, is valid and belongs to the given cluster and replica.
func (m *File) Check(path, cluster string, self Replica) error {
	switch {
	case m.Version > membershipVersion:
		return fmt.Errorf("raft: %s has format version %d, but this binary supports versions up to %d; use the newer binary",
			path, m.Version, membershipVersion)
	case m.Version < 1 || len(m.Members) > MaxControllers:
		return nodedir.Corruptf("raft: %s is corrupt: version %d, %d members", path, m.Version, len(m.Members))
	case m.ClusterID != cluster:
		return fmt.Errorf("raft: %s belongs to cluster %q, not to %q: this is another cluster's directory", path, m.ClusterID, cluster)
	case m.Self.NodeID == self.NodeID && m.Self.DirectoryID == self.DirectoryID && m.Self.Instance != self.Instance:
		return nodedir.Corruptf("raft: %s belongs to %v, not to %v: a file is outdated, or the directory was reformatted in place", path, Replica(m.Self), self)
	case Replica(m.Self) != self:
		return fmt.Errorf("raft: %s belongs to %v, not to %v: this is another controller's directory, or it was copied or reformatted in place",
			path, Replica(m.Self), self)
	}
	if m.Observer || slices.Contains(m.Replicas(), self) {
		return nil
	}
	return nodedir.Corruptf("raft: %s is corrupt: its members do not include %v", path, self)
}
