package controllers

import (
	"context"
	"sync"
	"time"

	"kvorum/broker/metadata/core"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
)

// A controller that stands still, or whose machine is gone, closes no connection. Who waits for
// its answer can only hear from the others that it has a successor.

// successorPause is the time between two looks for a successor, while an answer is awaited.
const successorPause = 100 * time.Millisecond

// untilSucceeded returns a context that ends when the finder names another leader, of a later
// epoch. A slow controller that still leads is waited for: its request is not to be done twice.
func untilSucceeded(parent context.Context, finder Finder, asked Leader) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	end := clock.Meanwhile(ctx, successorPause, func(ctx context.Context) {
		for again := true; again; again = clock.Rest(ctx, successorPause) {
			if l, err := finder.Leader(ctx); err == nil && l.Epoch > asked.Epoch && l.ID != asked.ID {
				cancel(&core.Succeeded{By: l})
			}
		}
	})
	return ctx, func() {
		end()
		cancel(context.Canceled)
	}
}

// Successor asks the controllers but a silent one, again and again, until one names a leader
// elsewhere whose epoch is above after. It returns false if ctx has ended first. Each is asked on
// its own, since more than one may be silent.
func (f *Discovery) Successor(ctx context.Context, silent kafka.Endpoint, after kafka.LeaderEpoch) (Leader, bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var asked sync.WaitGroup
	for _, address := range f.quorum.Bootstrap {
		if address == silent {
			continue
		}
		asked.Go(func() {
			for pause := successorPause; ; pause = min(2*pause, maxRetryPause) {
				if l, err := f.probe(ctx, address); err == nil && l.ID >= 0 {
					f.Learned(l)
				}
				if _, ok := f.later(silent, after); ok {
					cancel()
				}
				if !clock.Rest(ctx, pause) {
					return
				}
			}
		})
	}
	asked.Wait()
	return f.later(silent, after)
}

// later is the known leader, if it is not at silent and its epoch is above after.
func (f *Discovery) later(silent kafka.Endpoint, after kafka.LeaderEpoch) (Leader, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.known == nil || f.known.Epoch <= after || f.known.Address == silent {
		return Leader{}, false
	}
	return *f.known, true
}
