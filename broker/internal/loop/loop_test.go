package loop_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/broker/internal/loop"
	"kvorum/internal/clock"
)

func TestStopWaitsForEveryLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ended atomic.Int32
		run := func(ctx context.Context) {
			for loop.Sleep(ctx, clock.System, time.Minute) {
			}
			time.Sleep(time.Second)
			ended.Add(1)
		}
		stop := loop.Start(t.Context(), run, run)
		if time.Sleep(time.Hour); ended.Load() != 0 {
			t.Errorf("%d loops ended before they were stopped", ended.Load())
		}
		if stop(); ended.Load() != 2 {
			t.Errorf("%d of 2 loops have ended", ended.Load())
		}
	})
}

func TestForEachLimitsConcurrentCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for items, want := range map[int]time.Duration{0: 0, 1: time.Second, 3: time.Second, 7: 3 * time.Second} {
			start := time.Now()
			loop.ForEach(make([]int, items), 3, func(int) { time.Sleep(time.Second) })
			if took := time.Since(start); took != want {
				t.Errorf("%d calls of a second took %v, want %v", items, took, want)
			}
		}
	})
}

func TestMailboxKeepsTheLatestValue(t *testing.T) {
	m := loop.NewMailbox[int]()
	m.Put(1)
	m.Put(2)
	if got := <-m; got != 2 || len(m) > 0 {
		t.Errorf("got %d and %d more values, want only 2", got, len(m))
	}
}
