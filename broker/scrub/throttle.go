package scrub

import (
	"context"
	"time"

	"kvorum/broker/background"
	backgroundcore "kvorum/broker/background/core"
	"kvorum/config"
	"kvorum/internal/clock"
)

// minCharge is the least that a read counts, which also limits the operations per second on many small files.
const minCharge = 32 << 10

// throttle paces the reads of the scrubber. A periodic pass has a fixed rate, so that its duration is known. A requested pass gets a share of the broker
// like other background work, and has the fixed rate only if the operator has configured one. Idle time earns no burst.
type throttle struct {
	config    func() config.Scrub
	scheduler *background.Scheduler
	// Each turn admits one read at a time. The reads without a fixed rate have their own, so that they do not wait while a periodic pass sleeps.
	limitedTurn, unlimitedTurn chan struct{}
	next                       time.Time // belongs to the holder of limitedTurn
}

func newThrottle(config func() config.Scrub, scheduler *background.Scheduler) *throttle {
	return &throttle{config: config, scheduler: scheduler, limitedTurn: make(chan struct{}, 1), unlimitedTurn: make(chan struct{}, 1)}
}

// limits reports whether the fixed rate applies to a pass.
func (t *throttle) limits(requested bool) bool { return !requested || t.config().LimitsRequests }

// do waits until another read is allowed, and calls read, which returns its size.
func (t *throttle) do(ctx context.Context, requested bool, read func() (int64, error)) error {
	limited, turn := t.limits(requested), t.unlimitedTurn
	if limited {
		turn = t.limitedTurn
	}
	select {
	case turn <- struct{}{}:
		defer func() { <-turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if limited {
		if wait := time.Until(t.next); wait > 0 && !clock.Sleep(ctx, wait) {
			return ctx.Err()
		}
	}
	started := time.Now()
	bytes, err := read()
	bytes = max(bytes, minCharge)
	if limited {
		t.next = started.Add(time.Duration(float64(bytes) / float64(t.config().BytesPerSecond) * float64(time.Second)))
	}
	if requested && err == nil {
		return t.scheduler.Wait(ctx, backgroundcore.Scrub, int(bytes))
	}
	return err
}
