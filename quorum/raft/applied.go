package raft

import (
	"context"
	"slices"
	"sync"
	"time"

	"kvorum/internal/clock"
)

const (
	// appliedTimeout bounds the wait for a voter that answers but lags. The change is committed either way.
	appliedTimeout = 3 * time.Second
	// appliedEvery is the pause between two questions to such a voter.
	appliedEvery = 10 * time.Millisecond
)

// awaitApplied waits until every other reachable voter has applied the membership that consists of voters. A replica
// counts votes by the membership that it has applied, so if the leader fails earlier, a majority of the new voters may
// be unable to elect another one.
func (h *Host) awaitApplied(ctx context.Context, voters []Replica) {
	ctx, cancel := context.WithTimeout(ctx, appliedTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for _, v := range voters {
		if v != h.self {
			asking.Go(func() { h.awaitAppliedBy(ctx, v, voters) })
		}
	}
	asking.Wait()
}

func (h *Host) awaitAppliedBy(ctx context.Context, voter Replica, voters []Replica) {
	for {
		once, cancel := context.WithTimeout(ctx, tellTimeout)
		e, err := h.net.ask(once, voter.NodeID, exchange{self: h.self})
		cancel()
		if err == nil && slices.Equal(e.members, voters) || undialed(err) {
			return // a voter that is down learns of the change when it returns
		}
		if !clock.Rest(ctx, appliedEvery) {
			h.cfg.Logger.Warn("raft: a voter has not applied the membership change yet", "controller", voter.String())
			return
		}
	}
}
