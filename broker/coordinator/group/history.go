package group

import (
	"cmp"
	"context"
	"slices"

	"kvorum/broker/coordinator/group/core"
	"kvorum/protocol/errcode"
	"kvorum/protocol/rebalancelog"
)

// Rebalances returns the most recent rebalances of a group since this broker became its coordinator, oldest first. It returns nil if they cannot be
// read.
func (g *Groups) Rebalances(ctx context.Context, id string) []rebalancelog.Rebalance {
	p, err := g.PartitionOf(id)
	if err != nil {
		return nil
	}
	var found []rebalancelog.Rebalance
	if code := g.read(ctx, p, func(s *core.State) { found = s.Rebalances(id) }); code != errcode.None {
		return nil // the partition's loop may still write to found
	}
	return found
}

// RebalanceLoops returns the groups on this coordinator that are in a rebalance loop.
func (g *Groups) RebalanceLoops(ctx context.Context) []rebalancelog.RebalanceLoop {
	now := g.Clock.Now().UnixMilli()
	var all []rebalancelog.RebalanceLoop
	for _, p := range g.Led() {
		var found []rebalancelog.RebalanceLoop
		if code := g.read(ctx, p, func(s *core.State) { found = s.RebalanceLoops(now) }); code == errcode.None {
			all = append(all, found...)
		}
	}
	slices.SortFunc(all, func(a, b rebalancelog.RebalanceLoop) int { return cmp.Compare(a.Group, b.Group) })
	return all
}
