package internal_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/internal/clock"
)

func TestSystem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := clock.System.Now()
		timer := clock.System.NewTimer(time.Minute)
		if at := <-timer.C(); at.Sub(start) != time.Minute {
			t.Errorf("fired after %v", at.Sub(start))
		}
		if timer.Reset(time.Hour) {
			t.Error("Reset reported that a fired timer was active")
		}
		if !timer.Stop() {
			t.Error("Stop returned false for an active timer")
		}
		called := make(chan time.Time)
		clock.System.AfterFunc(time.Second, func() { called <- clock.System.Now() })
		if at := <-called; at.Sub(start) != time.Minute+time.Second {
			t.Errorf("called after %v", at.Sub(start))
		}
		never := clock.System.AfterFunc(time.Second, func() { t.Error("a stopped timer fired") })
		if !never.Stop() {
			t.Error("Stop returned false for an active timer")
		}
		time.Sleep(time.Minute)
	})
}

func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		if !clock.Sleep(t.Context(), time.Minute) || time.Since(start) != time.Minute {
			t.Errorf("slept for %v, want 1m", time.Since(start))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if clock.Sleep(ctx, time.Minute) || time.Since(start) != time.Minute+time.Second {
			t.Errorf("sleep did not stop with its context: %v elapsed", time.Since(start))
		}
	})
}

func TestSteady(t *testing.T) {
	start := time.UnixMilli(1_000)
	var zero clock.Steady
	for name, s := range map[string]clock.Steady{"from a time": clock.SteadyFrom(start), "the zero value": zero} {
		if first, later := s.Ms(start), s.Ms(start.Add(1500*time.Microsecond)); first != 1_000 || later != 1_001 {
			t.Errorf("%s: %d and %d ms", name, first, later)
		}
	}
}
