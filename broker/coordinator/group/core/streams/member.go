package streams

import (
	"cmp"
	"slices"
	"strings"

	"kvorum/broker/coordinator/group/core/kind"
)

// State is a member's reconciliation state (MemberState). The numeric values are persisted.
type State int8

// The states of a member.
const (
	Stable     State = 1 // fully reconciled
	Unrevoked  State = 2 // must revoke tasks first
	Unreleased State = 3 // waiting for other members to release tasks
	// unknown is a state that was written by a newer coordinator.
	unknown State = 127
)

// Member is a member of a streams group, which is one stream thread of an application. It is immutable, and an update replaces it with a copy.
type Member struct {
	kind.Member
	State              State
	RebalanceTimeoutMs int32

	TopologyEpoch int32  // epoch of the member's own topology
	Process       string // process ID, shared by the members of one application instance
	Endpoint      *Endpoint
	Tags          []Pair // sorted by key

	// Assigned holds the member's assigned tasks. Revoking holds the tasks that it still owns but must revoke.
	Assigned, Revoking Roles
}

// Endpoint is the address at which an application serves interactive queries (application.server).
type Endpoint struct {
	Host string
	Port uint16
}

// Pair is a key-value pair.
type Pair struct{ Key, Value string }

func comparePairs(a, b Pair) int {
	return cmp.Or(strings.Compare(a.Key, b.Key), strings.Compare(a.Value, b.Value))
}

// newMember returns a member with default metadata.
func newMember(id string) *Member {
	return &Member{Member: kind.Member{ID: id}, State: Stable, RebalanceTimeoutMs: -1, TopologyEpoch: -1}
}

// IsClassic implements kind.Committer.
func (*Member) IsClassic() bool { return false }

// reconciled reports whether the member has fully reconciled with the target assignment of the given epoch.
func (m *Member) reconciled(epoch int32) bool { return m.State == Stable && m.Epoch == epoch }

// sameMetadata reports whether two members have the same metadata.
func (m *Member) sameMetadata(o *Member) bool {
	return m.sameAssignorInput(o) && kind.Same(m.Instance, o.Instance) && m.ClientID == o.ClientID && m.ClientHost == o.ClientHost &&
		m.RebalanceTimeoutMs == o.RebalanceTimeoutMs && kind.Same(m.Endpoint, o.Endpoint)
}

// sameAssignorInput reports whether two members agree in all metadata that affects the task assignment.
func (m *Member) sameAssignorInput(o *Member) bool {
	return m.TopologyEpoch == o.TopologyEpoch && kind.Same(m.Rack, o.Rack) && slices.Equal(m.Tags, o.Tags) && m.Process == o.Process
}

// sameAssignment reports whether two members have the same epochs, state and tasks.
func (m *Member) sameAssignment(o *Member) bool {
	return m.Epoch == o.Epoch && m.Previous == o.Previous && m.State == o.State && m.Assigned.equal(o.Assigned) && m.Revoking.equal(o.Revoking)
}

// size returns the approximate size of the member's metadata in bytes.
func (m *Member) size() int {
	n := len(m.Process) + len(kind.Text(m.Instance)) + len(kind.Text(m.Rack))
	for _, tag := range m.Tags {
		n += len(tag.Key) + len(tag.Value)
	}
	return n
}
