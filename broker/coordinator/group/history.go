package group

import (
	"cmp"
	"context"
	"slices"

	"kvorum/broker/coordinator/group/core"
	"kvorum/protocol/rebalancelog"
)

// Rebalances returns the most recent rebalances of a group since this broker became its coordinator, oldest first. It returns nil if they cannot be
// read.
func (g *Groups) Rebalances(ctx context.Context, id string) []rebalancelog.Rebalance {
	found, _ := g.readGroup(ctx, id, func(s *core.State) []rebalancelog.Rebalance { return s.Rebalances(id) })
	return found
}

// RebalanceLoops returns the groups on this coordinator that are in a rebalance loop.
func (g *Groups) RebalanceLoops(ctx context.Context) []rebalancelog.RebalanceLoop {
	now := g.Clock.Now().UnixMilli()
	var all []rebalancelog.RebalanceLoop
	for _, p := range g.Led() {
		found, _ := g.read(ctx, p, func(s *core.State) []rebalancelog.RebalanceLoop { return s.RebalanceLoops(now) })
		all = append(all, found...)
	}
	slices.SortFunc(all, func(a, b rebalancelog.RebalanceLoop) int { return cmp.Compare(a.Group, b.Group) })
	return all
}
