package consumer

import (
	"bytes"
	"slices"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/internal/kafka"
)

// State is a member's reconciliation state (MemberState). The numeric values are persisted.
type State int8

// The states of a member.
const (
	Stable     State = 0 // fully reconciled
	Unrevoked  State = 1 // must revoke partitions first
	Unreleased State = 2 // waiting for other members to release partitions
	// unknown is a state that was written by a newer coordinator.
	unknown State = 127
)

// Member is a member of a consumer group. It is immutable, and an update replaces it with a copy.
type Member struct {
	kind.Member
	State              State
	RebalanceTimeoutMs int32

	Topics     []string // sorted, without duplicates
	Expression *string  // nil or "" if none
	Assignor   *string

	// Assigned holds the member's assigned partitions. Revoking holds the partitions that it still owns but must revoke.
	Assigned, Revoking []Held

	Classic *Classic // set for classic protocol members
}

// Classic holds the metadata of a classic protocol member.
type Classic struct {
	SessionTimeoutMs int32
	Protocols        []Protocol
}

// Protocol is an assignor that a classic member supports, with the member's metadata for it.
type Protocol struct {
	Name     string
	Metadata []byte
}

// Held is the set of partitions of one topic that a member owns.
type Held struct {
	ID         kafka.TopicID
	Partitions []int32 // ascending
	Epochs     []int32 // member epoch at which each partition was assigned
}

// newMember returns a member with default metadata.
func newMember(id string) *Member {
	return &Member{Member: kind.Member{ID: id, Previous: -1}, RebalanceTimeoutMs: -1, Expression: new("")}
}

// IsClassic implements kind.Committer.
func (m *Member) IsClassic() bool { return m.Classic != nil }

// reconciled reports whether the member has fully reconciled with the target assignment of the given epoch.
func (m *Member) reconciled(epoch int32) bool { return m.State == Stable && m.Epoch == epoch }

// expression returns the regular expression that the member subscribes to, or "".
func (m *Member) expression() string { return kind.Text(m.Expression) }

// size returns the approximate size of the member's metadata in bytes.
func (m *Member) size() int {
	n := len(m.expression())
	for _, topic := range m.Topics {
		n += len(topic)
	}
	if m.Classic != nil {
		for _, p := range m.Classic.Protocols {
			n += len(p.Name) + len(p.Metadata)
		}
	}
	return n
}

// sameMetadata reports whether two members have the same metadata.
func (m *Member) sameMetadata(o *Member) bool {
	return kind.Same(m.Instance, o.Instance) && kind.Same(m.Rack, o.Rack) && m.ClientID == o.ClientID && m.ClientHost == o.ClientHost &&
		m.RebalanceTimeoutMs == o.RebalanceTimeoutMs && slices.Equal(m.Topics, o.Topics) && kind.Same(m.Expression, o.Expression) &&
		kind.Same(m.Assignor, o.Assignor) && m.Classic.same(o.Classic)
}

// sameAssignment reports whether two members have the same epochs, state and partitions.
func (m *Member) sameAssignment(o *Member) bool {
	return m.Epoch == o.Epoch && m.Previous == o.Previous && m.State == o.State && sameHeld(m.Assigned, o.Assigned) &&
		sameHeld(m.Revoking, o.Revoking)
}

func (c *Classic) same(o *Classic) bool {
	if c == nil || o == nil {
		return c == o
	}
	return c.SessionTimeoutMs == o.SessionTimeoutMs && slices.EqualFunc(c.Protocols, o.Protocols, func(a, b Protocol) bool {
		return a.Name == b.Name && bytes.Equal(a.Metadata, b.Metadata)
	})
}

func sameHeld(a, b []Held) bool {
	return slices.EqualFunc(a, b, func(x, y Held) bool {
		return x.ID == y.ID && slices.Equal(x.Partitions, y.Partitions) && slices.Equal(x.Epochs, y.Epochs)
	})
}

// heldOf returns a topic's entry from a list that is sorted by topic ID.
func heldOf(list []Held, id kafka.TopicID) Held {
	i, ok := slices.BinarySearchFunc(list, id, func(h Held, id kafka.TopicID) int { return h.ID.Compare(id) })
	if !ok {
		return Held{ID: id}
	}
	return list[i]
}

// without returns the partitions in list that the member is neither assigned nor revoking.
func without(list []Held, m *Member) (rest []Held) {
	for _, h := range list {
		assigned, revoking := heldOf(m.Assigned, h.ID).Partitions, heldOf(m.Revoking, h.ID).Partitions
		if slices.Equal(h.Partitions, assigned) {
			continue
		}
		var partitions []int32
		for _, n := range h.Partitions {
			if !has(assigned, n) && !has(revoking, n) {
				partitions = append(partitions, n)
			}
		}
		if len(partitions) > 0 {
			rest = append(rest, Held{ID: h.ID, Partitions: partitions})
		}
	}
	return rest
}

// ownedSince returns the epoch at which a partition was assigned, or false if the member does not own it.
func (m *Member) ownedSince(p kind.Partition) (int32, bool) {
	for _, h := range []Held{heldOf(m.Assigned, p.Topic), heldOf(m.Revoking, p.Topic)} {
		if i, ok := slices.BinarySearch(h.Partitions, p.Number); ok {
			return h.Epochs[i], true
		}
	}
	return 0, false
}
