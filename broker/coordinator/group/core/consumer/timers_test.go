package consumer

import (
	"testing"

	"kvorum/broker/coordinator/group/core/kind"
	logcore "kvorum/broker/coordinator/statelog/core"
)

// After a failover, members that must revoke partitions get a rebalance timer. A classic member is instead told to rejoin in its next heartbeat, and
// its timeout starts then.
func TestTimersAfterAFailover(t *testing.T) {
	g := newGroup("g")
	for id, classic := range map[string]*Classic{"new": nil, "old": {SessionTimeoutMs: 10_000}} {
		g.put(&Member{Member: kind.Member{ID: id, Epoch: 5}, State: Unrevoked, RebalanceTimeoutMs: 60_000, Classic: classic})
	}
	turn := kind.Turn{World: kind.World{Rules: &Defaults}, Group: "g", Effects: &logcore.Effects{}}
	g.Begin(&turn)
	at := map[logcore.Timer]int64{}
	for _, c := range turn.Effects.Timers {
		at[logcore.Timer{Kind: c.Timer.Kind, Part: c.Timer.Part}] = c.AtMs
	}
	for timer, ms := range map[logcore.Timer]int64{
		{Kind: SessionTimer, Part: "new"}: 45_000, {Kind: RebalanceTimer, Part: "new"}: 60_000,
		{Kind: SessionTimer, Part: "old"}: 10_000, {Kind: RebalanceTimer, Part: "old"}: 0,
	} {
		if at[timer] != ms {
			t.Errorf("%+v fires at %d, want %d", timer, at[timer], ms)
		}
	}
}
