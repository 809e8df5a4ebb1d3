package raft

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
)

// membershipFile holds the state that a controller must persist in addition to Raft's files: the directory's replica identity and the agreed
// membership. docs/internals/formats/raft-files.md describes the format.
const membershipFile = "controllers.json"

// membershipVersion is the latest file format that this binary supports.
const membershipVersion = 1

// maxMembershipFile limits the size of the file. 15 members need 2 KiB.
const maxMembershipFile = 64 << 10

// membership is the content of the membership file.
type membership struct {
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

func newMembership(cluster string, self Replica, members []Replica, o origin) *membership {
	m := &membership{
		Version: membershipVersion, ClusterID: cluster, Self: memberJSON(self),
		OriginOffset: o.End.Offset, OriginEpoch: o.End.Epoch, OriginBase: o.Base,
	}
	for _, r := range members {
		m.Members = append(m.Members, memberJSON(r))
	}
	return m
}

func (m *membership) replicas() []Replica {
	out := make([]Replica, 0, len(m.Members))
	for _, r := range m.Members {
		out = append(out, Replica(r))
	}
	return out
}

func (m *membership) origin() origin {
	return origin{End: kafka.EpochOffset{Offset: m.OriginOffset, Epoch: m.OriginEpoch}, Base: m.OriginBase}
}

// firstMembership returns the membership of a new quorum. The first entries of its Raft log add one member each.
func firstMembership(cluster string, self Replica, s settled) *membership {
	m := newMembership(cluster, self, s.members, s.origin)
	m.Change = uint64(len(s.members))
	return m
}

// isAtOrBefore reports whether m is the same as, or older than, the membership that was applied at Raft index change.
func (m *membership) isAtOrBefore(members []Replica, change uint64) bool {
	switch {
	case m.Change > 0:
		return change >= m.Change
	case m.Join:
		return slices.Contains(members, Replica(m.Self))
	default:
		return change >= uint64(len(m.Members))
	}
}

// write persists the membership atomically. If it succeeds, the file and its directory entry are fsynced. Otherwise the old file is intact.
func (m *membership) write(dir string) error {
	text, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return fmt.Errorf("encode %s: %w", membershipFile, err)
	}
	return nodedir.WriteFile(filepath.Join(dir, membershipFile), append(text, '\n'))
}

// Settled reports whether the controller with this metadata log directory joined a quorum in an earlier run.
func Settled(dir string) (bool, error) {
	m, _, err := loadMembership(dir)
	return m != nil, err
}

// readMembership reads a directory's membership file. It returns nil without an error if the file does not exist. It rejects a file from another
// cluster, node or instance.
func readMembership(dir, cluster string, self Replica) (*membership, error) {
	m, path, err := loadMembership(dir)
	if m == nil || err != nil {
		return nil, err
	}
	return m, m.check(path, cluster, self)
}

// loadMembership reads the membership file without validating it.
func loadMembership(dir string) (m *membership, path string, err error) {
	path = filepath.Join(dir, membershipFile)
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, path, nil
	}
	if err == nil && info.Size() > maxMembershipFile {
		err = fmt.Errorf("file is too large (%d bytes)", info.Size())
	}
	var text []byte
	if err == nil {
		text, err = os.ReadFile(path)
	}
	if err != nil {
		return nil, path, fmt.Errorf("raft: read %s: %w", path, err)
	}
	m = new(membership)
	if err := json.Unmarshal(text, m); err != nil {
		return nil, path, fmt.Errorf("raft: %s is corrupt: %w", path, err)
	}
	return m, path, nil
}

func (m *membership) check(path, cluster string, self Replica) error {
	switch {
	case m.Version > membershipVersion:
		return fmt.Errorf("raft: %s has format version %d, but this binary supports versions up to %d; use the newer binary",
			path, m.Version, membershipVersion)
	case m.Version < 1 || len(m.Members) > MaxControllers:
		return fmt.Errorf("raft: %s is corrupt: version %d, %d members", path, m.Version, len(m.Members))
	case m.ClusterID != cluster:
		return fmt.Errorf("raft: %s belongs to cluster %q, not to %q: this is another cluster's directory", path, m.ClusterID, cluster)
	case Replica(m.Self) != self:
		return fmt.Errorf("raft: %s belongs to %v, not to %v: this is another controller's directory, or it was copied or reformatted in place",
			path, Replica(m.Self), self)
	}
	if m.Observer || slices.Contains(m.replicas(), self) {
		return nil
	}
	return fmt.Errorf("raft: %s is corrupt: its members do not include %v", path, self)
}

// HasMembership reports whether a metadata log directory is already a member of a quorum, in which case it can be started without a replacement.
func HasMembership(dir string) (bool, error) {
	_, err := os.Stat(filepath.Join(dir, membershipFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("raft: check for the membership file: %w", err)
	}
	return true, nil
}

// MemberNodes returns the last voters recorded in a metadata log directory, or nil if the directory has not joined a quorum yet.
func MemberNodes(dir string) ([]kafka.NodeID, error) {
	file, _, err := loadMembership(dir)
	if file == nil || err != nil {
		return nil, err
	}
	nodes := make([]kafka.NodeID, 0, len(file.Members))
	for _, m := range file.Members {
		nodes = append(nodes, m.NodeID)
	}
	return nodes, nil
}
