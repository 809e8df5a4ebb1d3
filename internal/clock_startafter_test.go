package internal_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/internal/clock"
)

func TestDelayedFuncIsAwaitedOrNeverStarts(t *testing.T) {
	for after, want := range map[time.Duration]bool{time.Second - 1: false, time.Second + 1: true} {
		synctest.Test(t, func(t *testing.T) {
			finished := false
			end := clock.StartAfter(t.Context(), time.Second, func(ctx context.Context) {
				<-ctx.Done()
				time.Sleep(time.Minute)
				finished = true
			})
			time.Sleep(after)
			end()
			atEnd := finished
			time.Sleep(time.Hour)
			if atEnd != want || finished != want {
				t.Errorf("end called after %v: finished is %t immediately and %t an hour later, want %t", after, atEnd, finished, want)
			}
		})
	}
}
