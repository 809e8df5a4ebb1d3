package assignor

import (
	"cmp"
	"slices"

	"kvorum/internal/kafka"
)

// maxRounds limits the number of balancing rounds across all topics. If subscriptions partially overlap, each round improves the balance, but the
// process may never converge.
const maxRounds = 16

// topicState holds a topic's subscribers and the owner of each partition. Members are identified by their index in the group.
type topicState struct {
	id          kafka.TopicID
	subscribers []int // ascending
	owners      []int // by partition; noMember if unassigned
}

const noMember = -1

// heterogeneousBuilder holds the state of an assignment for members with different subscriptions (UniformHeterogeneousAssignmentBuilder).
type heterogeneousBuilder struct {
	topics []*topicState
	load   []int // number of partitions per member
}

// assignHeterogeneous balances partitions among members with different subscriptions. It first assigns the unassigned partitions to the least loaded
// subscribers, and then moves partitions from the most loaded to the least loaded.
func assignHeterogeneous(g *Group) [][]Topic {
	m := heterogeneousBuilder{topics: subscriptions(g), load: make([]int, len(g.Members))}
	m.keep(g)
	slices.SortFunc(m.topics, compareTopics)
	for _, t := range m.topics {
		m.fill(t)
	}
	m.balance()
	assigned := make([][]partition, len(g.Members))
	for _, t := range m.topics {
		for n, owner := range t.owners {
			assigned[owner] = append(assigned[owner], partition{t.id, int32(n)})
		}
	}
	return groupByTopic(assigned)
}

// subscriptions returns the topics that any member subscribes to.
func subscriptions(g *Group) []*topicState {
	byID := map[kafka.TopicID]*topicState{}
	var topics []*topicState
	for i := range g.Members {
		for _, id := range g.Members[i].Topics {
			t := byID[id]
			if t == nil {
				t = &topicState{id: id, owners: slices.Repeat([]int{noMember}, int(g.Count(id)))}
				byID[id], topics = t, append(topics, t)
			}
			t.subscribers = append(t.subscribers, i)
		}
	}
	return topics
}

// compareTopics orders topics by partitions per subscriber (descending), and then by number of subscribers.
func compareTopics(a, b *topicState) int {
	each := func(t *topicState) float64 { return float64(len(t.owners)) / float64(len(t.subscribers)) }
	return cmp.Or(cmp.Compare(each(b), each(a)), cmp.Compare(len(a.subscribers), len(b.subscribers)), compareIDs(a.id, b.id))
}

// keep preserves each member's previous partitions of the topics that it still subscribes to.
func (m *heterogeneousBuilder) keep(g *Group) {
	byID := map[kafka.TopicID]*topicState{}
	for _, t := range m.topics {
		byID[t.id] = t
	}
	for i := range g.Members {
		for _, has := range g.Members[i].Target {
			t := byID[has.ID]
			if t == nil {
				continue
			}
			if _, reads := slices.BinarySearch(t.subscribers, i); !reads {
				continue
			}
			for _, n := range has.Partitions {
				if n >= 0 && int(n) < len(t.owners) { // a previous coordinator may have seen more partitions
					m.assign(t, int(n), i)
				}
			}
		}
	}
}

// assign makes a member the owner of a partition.
func (m *heterogeneousBuilder) assign(t *topicState, n, member int) {
	if old := t.owners[n]; old != noMember {
		m.load[old]--
	}
	t.owners[n] = member
	m.load[member]++
}

// fill assigns a topic's unassigned partitions to the least loaded subscribers.
func (m *heterogeneousBuilder) fill(t *topicState) {
	if !slices.Contains(t.owners, noMember) {
		return
	}
	s := newLoadTracker(m.load, t.subscribers)
	for n, owner := range t.owners {
		if owner == noMember {
			m.assign(t, n, s.lightest())
		}
	}
}

// balance balances one topic after another until no partition moves.
func (m *heterogeneousBuilder) balance() {
	var topics []*topicState // topics whose partitions can move
	for _, t := range m.topics {
		if len(t.subscribers) > 1 {
			topics = append(topics, t)
		}
	}
	last := -1 // last topic in which a partition moved, initially the first topic
	for range maxRounds {
		for i, t := range topics {
			if i == last {
				return // a full pass moved nothing
			}
			if m.balanceTopic(t) || last == -1 {
				last = i
			}
		}
	}
}

// balanceTopic moves one topic's partitions from the most loaded subscribers to the least loaded. It reports whether it moved any.
func (m *heterogeneousBuilder) balanceTopic(t *topicState) bool {
	s := newLoadTracker(m.load, t.subscribers)
	if s.difference() <= 1 {
		return false
	}
	has := map[int][]int{} // each member's partitions, ascending
	for n, owner := range t.owners {
		has[owner] = append(has[owner], n)
	}
	moved := false
	for {
		from := s.heaviest()
		for from != noMember && len(has[from]) == 0 {
			s.exclude()
			from = s.heaviest()
		}
		if from == noMember {
			return moved
		}
		last := len(has[from]) - 1
		n := has[from][last]
		has[from] = has[from][:last]
		to := s.lightest()
		if s.balanced() {
			return moved
		}
		m.assign(t, n, to)
		moved = true
	}
}
