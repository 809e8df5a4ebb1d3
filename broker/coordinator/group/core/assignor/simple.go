package assignor

import (
	"math"
	"slices"

	"kvorum/internal/kafka"
)

// Simple is the assignor for share groups, whose members may consume the same partition (SimpleAssignor). Members get about the same number of
// partitions, every partition gets the same number of members, and few partitions move. partitions returns the assignable partitions of a topic in
// ascending order.
func Simple(g *Group, partitions func(kafka.TopicID) []int32) [][]Topic {
	if len(g.Members) == 0 {
		return nil
	}
	assigned := make([][]partition, len(g.Members))
	if g.Homogeneous {
		s := newShareBuilder(g, func(*Member) bool { return true }, g.Members[0].Topics, partitions, func(p partition) int32 {
			return 31*hashOf(p.topic) + p.number
		})
		s.distribute(assigned)
		return groupByTopic(assigned)
	}
	seen := map[kafka.TopicID]bool{}
	for i := range g.Members {
		for _, id := range g.Members[i].Topics {
			if seen[id] {
				continue
			}
			seen[id] = true
			subscribes := func(m *Member) bool { return slices.Contains(m.Topics, id) }
			newShareBuilder(g, subscribes, []kafka.TopicID{id}, partitions, func(p partition) int32 { return p.number }).distribute(assigned)
		}
	}
	if len(seen) == 0 {
		return make([][]Topic, len(g.Members))
	}
	for i := range g.Members { // keep partitions of topics that no member subscribes to; reconciliation revokes them
		for _, t := range g.Members[i].Target {
			for _, n := range t.Partitions {
				if !seen[t.ID] {
					assigned[i] = append(assigned[i], partition{t.ID, n})
				}
			}
		}
	}
	return groupByTopic(assigned)
}

// shareBuilder distributes a set of topics among their subscribers. Members are identified by their index in the group.
type shareBuilder struct {
	each  int   // desired number of members per partition
	quota []int // desired number of partitions for each member
	has   []*table[partition, struct{}]
	by    *table[partition, *table[int, struct{}]] // the members of each partition
}

func newShareBuilder(
	g *Group, subscribes func(*Member) bool, topics []kafka.TopicID, partitions func(kafka.TopicID) []int32, hash func(partition) int32,
) *shareBuilder {
	var all []partition
	for _, id := range topics {
		for _, n := range partitions(id) {
			all = append(all, partition{id, n})
		}
	}
	s := &shareBuilder{quota: make([]int, len(g.Members)), has: make([]*table[partition, struct{}], len(g.Members))}
	s.by = newTable[partition, *table[int, struct{}]](hash, bucketsFor(len(all)))
	included := map[kafka.TopicID]bool{}
	for _, id := range topics {
		included[id] = true
	}
	var subscribers []int
	for i := range g.Members {
		s.has[i] = newTable[partition, struct{}](hash, 16)
		if subscribes(&g.Members[i]) {
			subscribers = append(subscribers, i)
		}
		for _, t := range g.Members[i].Target {
			for _, n := range t.Partitions {
				if included[t.ID] {
					s.give(partition{t.ID, n}, i)
				}
			}
		}
	}
	if len(all) > 0 {
		s.each = (len(subscribers) + len(all) - 1) / len(all)
	}
	exact := float64(s.each*len(all)) / float64(len(subscribers))
	for n, i := range subscribers {
		s.quota[i] = int(math.Ceil(exact*float64(n+1))) - int(math.Ceil(exact*float64(n)))
	}
	s.revoke()
	for _, p := range all {
		s.members(p)
	}
	return s
}

// members returns the members that are assigned a partition.
func (s *shareBuilder) members(p partition) *table[int, struct{}] {
	return s.by.compute(p, func() *table[int, struct{}] {
		return newTable[int, struct{}](func(i int) int32 { return int32(i) }, 16)
	})
}

func (s *shareBuilder) give(p partition, member int) {
	s.members(p).add(member, struct{}{})
	s.has[member].add(p, struct{}{})
}

func (s *shareBuilder) take(p partition, member int) {
	s.members(p).remove(member)
	s.has[member].remove(p)
}

// revoke removes the excess partitions of each member and the excess members of each partition.
func (s *shareBuilder) revoke() {
	for i, has := range s.has {
		if more := has.size - s.quota[i]; more > 0 {
			for _, e := range has.entries()[:more] {
				s.take(e.key, i)
			}
		}
	}
	for _, e := range s.by.entries() {
		if more := e.value.size - s.each; more > 0 {
			for _, m := range e.value.entries()[:more] {
				s.take(e.key, m.key)
			}
		}
	}
}

// distribute assigns partitions that need members to members that need partitions, in round-robin order. It then appends each member's partitions to
// assigned. If every eligible member already has a partition, that partition stays below its desired member count.
func (s *shareBuilder) distribute(assigned [][]partition) {
	var belowQuota []int // members below their quota
	for i := range s.has {
		if s.has[i].size < s.quota[i] {
			belowQuota = append(belowQuota, i)
		}
	}
	next, given := 0, false // given is set if the current round has assigned a partition
	for _, e := range s.by.entries() {
		for missing := s.each - e.value.size; missing > 0 && len(belowQuota) > 0; {
			if next == len(belowQuota) {
				if !given {
					break
				}
				next, given = 0, false
			}
			member := belowQuota[next]
			next++
			if _, has := e.value.get(member); has {
				continue
			}
			s.give(e.key, member)
			missing, given = missing-1, true
			if s.has[member].size >= s.quota[member] {
				next--
				belowQuota = slices.Delete(belowQuota, next, next+1)
			}
		}
	}
	for i, has := range s.has {
		for _, e := range has.entries() {
			assigned[i] = append(assigned[i], e.key)
		}
	}
}
