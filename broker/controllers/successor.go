package controllers

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"kvorum/broker/metadata/core"
	"kvorum/internal/backoff"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
)

// A controller that hangs, or whose machine is down, does not close its connections. A broker that is waiting for its response can learn of a new
// leader only from the other controllers.

// successorPollInterval is the interval between checks for a new leader while a response is pending.
const successorPollInterval = 100 * time.Millisecond

// untilSuperseded returns a context that is canceled when finder reports a different leader with a later epoch. The context stays alive for a slow
// controller that is still the leader, so that the request is not executed twice.
func untilSuperseded(parent context.Context, finder Finder, requested Leader) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	end := clock.StartAfter(ctx, successorPollInterval, func(ctx context.Context) {
		for again := true; again; again = clock.Sleep(ctx, successorPollInterval) {
			if l, err := finder.Leader(ctx); err == nil && l.Epoch > requested.Epoch && l.ID != requested.ID {
				cancel(&core.Superseded{By: l})
			}
		}
	})
	return ctx, func() {
		end()
		cancel(context.Canceled)
	}
}

// Successor polls all controllers except the unresponsive one at silent, until one reports a leader at another address with an epoch greater than
// after. It returns false if ctx is done first. Each controller is polled independently, because more than one may be unresponsive.
func (f *Discovery) Successor(ctx context.Context, silent kafka.Endpoint, after kafka.LeaderEpoch) (Leader, bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	poll := backoff.Schedule{Initial: successorPollInterval, Max: retryBackoff.Max}
	var requested sync.WaitGroup
	for _, address := range f.quorum.Bootstrap {
		if address == silent {
			continue
		}
		requested.Go(func() {
			for attempt := 1; ; attempt++ {
				if l, err := f.probe(ctx, address); err == nil && l.ID >= 0 {
					f.Learned(l)
				}
				if _, ok := f.laterLeader(silent, after); ok {
					cancel()
				}
				if !clock.Sleep(ctx, poll.Jittered(attempt, rand.Float64())) {
					return
				}
			}
		})
	}
	requested.Wait()
	return f.laterLeader(silent, after)
}

// laterLeader returns the known leader if its address is not silent and its epoch is greater than after.
func (f *Discovery) laterLeader(silent kafka.Endpoint, after kafka.LeaderEpoch) (Leader, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.known == nil || f.known.Epoch <= after || f.known.Address == silent {
		return Leader{}, false
	}
	return *f.known, true
}
