package coordinator

import (
	"cmp"
	"context"

	"kvorum/broker/group"
	"kvorum/broker/group/past"
	"kvorum/internal/sorting"
	"kvorum/protocol/errors"
)

// Rebalances are the last ones of a group since this broker coordinates it, the newest at the
// end; none where that is not to be found out.
func (g *Groups) Rebalances(ctx context.Context, id string) []past.Rebalance {
	p, err := g.PartitionOf(id)
	if err != nil {
		return nil
	}
	var found []past.Rebalance
	if code := g.read(ctx, p, func(s *group.State) { found = s.Rebalances(id) }); code != errors.None {
		return nil // the loop may still write to it
	}
	return found
}

// Circles are the groups that rebalance again and again, of those that are coordinated here.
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
