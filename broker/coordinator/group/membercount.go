package group

import (
	"context"
	"time"

	"kvorum/broker/coordinator/group/core"
	logcore "kvorum/broker/coordinator/statelog/core"
)

// memberCountInterval is the maximum age of the member count that determines heartbeat intervals.
const memberCountInterval = time.Second

// currentConfig returns the config that the coordinator's decisions use. It also starts a recount of the members if the last count is stale.
func (g *Groups) currentConfig() any {
	now := g.Clock.Now().UnixNano()
	last := g.countedAt.Load()
	if fresh := last <= now && now-last < int64(memberCountInterval); !fresh && g.countedAt.CompareAndSwap(last, now) {
		g.tasks.Go(g.count)
	}
	return g.config.Load()
}

// onNote receives notifications about partitions. After a partition has loaded, all of its members send heartbeats at the same time and must not be
// given a short heartbeat interval. onNote therefore invalidates the member count, so that the first request triggers a recount.
func (g *Groups) onNote(n logcore.Note) {
	if n.Kind == logcore.LoadedAll {
		g.countedAt.Store(0)
	}
	g.metrics.count(n)
}

// count sums the members of all partitions that this broker coordinates. A partition that is loading counts as empty.
func (g *Groups) count() {
	total := 0
	for _, p := range g.Led() {
		members, _ := g.read(context.Background(), p, (*core.State).ModernMemberCount)
		total += members
	}
	if total != g.config.Load().TotalMembers {
		g.Configure(func(c *core.Config) { c.TotalMembers = total })
	}
}
