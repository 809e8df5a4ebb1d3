package coordinator

import (
	"cmp"
	"context"

	"kvorum/broker/group"
	"kvorum/broker/group/past"
	"kvorum/internal/sorting"
	"kvorum/protocol/errors"
)

// Rebalances returns the most recent rebalances of a group since this broker became its coordinator, oldest first. It returns nil if they cannot be
// read.
func (g *Groups) Rebalances(ctx context.Context, id string) []past.Rebalance {
	p, err := g.PartitionOf(id)
	if err != nil {
		return nil
	}
	var found []past.Rebalance
	if code := g.read(ctx, p, func(s *group.State) { found = s.Rebalances(id) }); code != errors.None {
		return nil // the partition's loop may still write to found
	}
	return found
}

// Circles returns the groups on this coordinator that are in a rebalance loop.
func (g *Groups) Circles(ctx context.Context) []past.Circle {
	now := g.Clock.Now().UnixMilli()
	var all []past.Circle
	for _, p := range g.Led() {
		var found []past.Circle
		if code := g.read(ctx, p, func(s *group.State) { found = s.Circles(now) }); code == errors.None {
			all = append(all, found...)
		}
	}
	sorting.By(all, func(a, b past.Circle) int { return cmp.Compare(a.Group, b.Group) })
	return all
}
