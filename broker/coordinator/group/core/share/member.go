package share

import (
	"slices"

	"kvorum/broker/coordinator/group/core/assignor"
	"kvorum/broker/coordinator/group/core/kind"
)

// stable is Apache Kafka's MemberState.STABLE, the only state of a share group member. Releases before 0.9.0 wrote 1 instead. Any other state in a
// record is loaded unchanged, and replaced at the member's next heartbeat.
const stable = 0

// Member is a member of a share group. It is immutable, and an update replaces it with a copy.
type Member struct {
	kind.Member
	State int8

	Topics   []string         // subscribed topics, sorted
	Assigned []assignor.Topic // sorted by topic ID and partition
}

// newMember returns a member with default metadata.
func newMember(id string) *Member {
	return &Member{Member: kind.Member{ID: id, Previous: -1}, State: stable}
}

// sameMetadata reports whether two members have the same metadata.
func (m *Member) sameMetadata(o *Member) bool {
	return m.ClientID == o.ClientID && m.ClientHost == o.ClientHost && kind.Same(m.Rack, o.Rack) && slices.Equal(m.Topics, o.Topics)
}

// size returns the approximate size of the member's metadata in bytes.
func (m *Member) size() int {
	n := len(m.ID) + len(m.ClientID) + len(kind.Text(m.Rack))
	for _, topic := range m.Topics {
		n += len(topic)
	}
	return n
}

func sameTopics(a, b []assignor.Topic) bool { return slices.EqualFunc(a, b, assignor.Topic.Equal) }

// ordered returns the topics sorted by ID with sorted partitions. It omits topics without partitions.
func ordered(list []assignor.Topic) []assignor.Topic {
	var topics []assignor.Topic
	for _, t := range list {
		if len(t.Partitions) > 0 {
			topics = append(topics, assignor.Topic{ID: t.ID, Partitions: kind.SortedSet(t.Partitions)})
		}
	}
	slices.SortFunc(topics, func(a, b assignor.Topic) int { return a.ID.Compare(b.ID) })
	return topics
}
