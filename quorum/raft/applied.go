package raft

import (
	"context"
	"slices"
	"sync"
	"time"

	"kvorum/internal/clock"
	"kvorum/quorum/raft/internal/membership"
	"kvorum/quorum/raft/internal/transport"
)

const (
	// appliedTimeout limits the wait for a voter that responds but lags. The change is committed either way.
	appliedTimeout = 3 * time.Second
	// appliedEvery is the interval at which such a voter is polled.
	appliedEvery = 10 * time.Millisecond
)

// awaitApplied waits until every other reachable voter has applied the membership that consists of voters. A replica counts votes using the
// membership that it has applied. If the leader failed before that point, a majority of the new voters might be unable to elect a successor.
func (h *Host) awaitApplied(ctx context.Context, voters []Replica) {
	ctx, cancel := context.WithTimeout(ctx, appliedTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, v := range voters {
		if v != h.self {
			wg.Go(func() { h.awaitAppliedBy(ctx, v, voters) })
		}
	}
	wg.Wait()
}

func (h *Host) awaitAppliedBy(ctx context.Context, voter Replica, voters []Replica) {
	for {
		once, cancel := context.WithTimeout(ctx, exchangeTimeout)
		e, err := h.transport.Exchange(once, voter.NodeID, membership.Exchange{Self: h.self})
		cancel()
		if err == nil && slices.Equal(e.Members, voters) || transport.IsDialError(err) {
			return // a voter that is down learns of the change when it returns
		}
		if !clock.Sleep(ctx, appliedEvery) {
			h.cfg.Logger.Warn("raft: a voter has not applied the membership change yet", "controller", voter.String())
			return
		}
	}
}
