package background

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/broker/background/core"
	"kvorum/internal/clock"
)

var upload = core.Flow{Kind: core.Upload}

// paused returns a scheduler at the start of a pause of full length, in which uploads wait. One small request causes it.
func paused() *Scheduler {
	s := New(Config{Clock: clock.System})
	s.Charge(upload, 10*minRequestBytes)
	s.Produced(time.Now(), 1, time.Millisecond)
	time.Sleep(core.Period)
	return s
}

func TestWaitLastsUntilTheEndOfThePause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, started := paused(), time.Now()
		for range 2 {
			if err := s.Wait(t.Context(), core.Upload, 1<<30); err != nil || time.Since(started) != core.MaxPause {
				t.Fatalf("got %v after %v", err, time.Since(started))
			}
		}
		if got := s.Stats().Work[core.Upload]; got.Delayed != core.MaxPause || got.BytesPerSecond == 0 {
			t.Errorf("got %+v", got)
		}
	})
}

func TestWaitEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, started := paused(), time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if err := s.Wait(ctx, core.Upload, 1); !errors.Is(err, context.DeadlineExceeded) || time.Since(started) != time.Millisecond {
			t.Errorf("got %v after %v", err, time.Since(started))
		}
	})
}

func TestDisabledSchedulerDelaysNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := paused()
		s.Tune(false, 80)
		if delay := s.Delay(upload); delay != 0 || s.Stats().Work[core.Upload].BytesPerSecond != 0 {
			t.Errorf("got a delay of %v and %+v", delay, s.Stats())
		}
	})
}

func TestOnlyWorkThatFreesSpaceIsNotDelayedWhileADiskNeedsSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := paused()
		const usedPercent = 85
		s.cfg.NeedsSpace = func(maxPercent int) bool { return usedPercent > maxPercent }
		for _, maxPercent := range []int{90, 80, 90} {
			s.Tune(true, maxPercent)
			if delay := s.Delay(upload); (delay == 0) != (usedPercent > maxPercent) {
				t.Errorf("threshold %d%%: got a delay of %v", maxPercent, delay)
			}
			if s.suspended(core.Scrub) {
				t.Errorf("threshold %d%%: a scrub does not pause", maxPercent)
			}
		}
	})
}

func TestReferenceLatencyOmitsRequestsDuringWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Config{Clock: clock.System})
		if got := s.Stats().Reference; got != 0 {
			t.Fatalf("got %v before the first request", got)
		}
		s.Produced(time.Now(), 1, time.Millisecond)
		for range 3 {
			s.Charge(upload, 1)
			s.Produced(time.Now(), 1, time.Second)
			if got := s.Stats().Reference; got.Round(time.Millisecond) != time.Millisecond {
				t.Fatalf("got %v", got)
			}
			time.Sleep(time.Minute)
		}
	})
}

func TestProducedDoesNotAllocate(t *testing.T) {
	s, now := New(Config{Clock: clock.System}), time.Now()
	if allocations := testing.AllocsPerRun(100, func() { s.Produced(now, 1, time.Millisecond) }); allocations != 0 {
		t.Errorf("got %v allocations", allocations)
	}
}
