package core

import (
	"cmp"
	"slices"

	"kvorum/internal/kafka"
)

// Copies returns every extent that begins at an offset, longest first. A reader uses the others if the extent that Find returns is unreadable.
func (c *Catalog) Copies(l Log, offset kafka.Offset) []Extent {
	var all []Extent
	c.longest(l, offset, func(e Extent) bool {
		all = append(all, e)
		return false
	})
	slices.SortStableFunc(all, func(a, b Extent) int { return cmp.Compare(b.End, a.End) })
	return all
}

// StartingPoints returns the finished segments that contain the record with the given leader epoch and offset, in the order in which a new follower
// should try them. The follower has no lineage yet, so only a segment that ends with that record is certain to belong to the leader's log. The latest
// copies come next, because a leader copies a diverged range again.
func (c *Catalog) StartingPoints(epoch kafka.LeaderEpoch, offset kafka.Offset) []Segment {
	var exact, longer []Segment
	for s := range c.holding(epoch, offset) {
		if s.Last == offset {
			exact = append(exact, s)
		} else {
			longer = append(longer, s)
		}
	}
	slices.SortStableFunc(longer, func(a, b Segment) int { return cmp.Compare(b.EventMs, a.EventMs) })
	return append(exact, longer...)
}
