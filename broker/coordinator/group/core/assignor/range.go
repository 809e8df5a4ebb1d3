package assignor

import (
	"cmp"
	"slices"

	"kvorum/internal/kafka"
)

// rangeSplitter splits one topic into ranges.
type rangeSplitter struct {
	count, members int32
	next           int32 // first unassigned partition
	given          int32 // number of members that already have a range
}

// take returns the next range. If the partitions do not divide evenly, the first members get one extra partition.
func (s *rangeSplitter) take() (from, to int32) {
	from, to = s.next, s.next+s.count/s.members
	if s.given < s.count%s.members {
		to++
	}
	s.next, s.given = to, s.given+1
	return from, to
}

// Range assigns each member a contiguous range of each of its topics, so that topics with the same number of partitions are co-partitioned
// (RangeAssignor).
func Range(g *Group) [][]Topic {
	splitters := map[kafka.TopicID]*rangeSplitter{}
	for i := range g.Members {
		for _, id := range g.Members[i].Topics {
			if splitters[id] == nil {
				splitters[id] = &rangeSplitter{count: g.Count(id)}
			}
			splitters[id].members++
		}
	}
	assigned := make([][]partition, len(g.Members))
	for _, i := range assignmentOrder(g.Members) {
		for _, id := range g.Members[i].Topics {
			from, to := splitters[id].take()
			for n := from; n < to; n++ {
				assigned[i] = append(assigned[i], partition{id, n})
			}
		}
	}
	return groupByTopic(assigned)
}

// assignmentOrder returns the member indexes in assignment order. Static members come first and are sorted by instance ID, so that a restart does not change
// their position.
func assignmentOrder(members []Member) []int {
	order := make([]int, len(members))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(i, j int) int {
		a, b := &members[i], &members[j]
		switch {
		case a.Instance != nil && b.Instance != nil:
			return compareText(*a.Instance, *b.Instance)
		case a.Instance != nil:
			return -1
		case b.Instance != nil:
			return 1
		}
		return cmp.Or(compareText(a.ID, b.ID), cmp.Compare(i, j))
	})
	return order
}
