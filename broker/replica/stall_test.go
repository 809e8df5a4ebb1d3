package replica

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/internal/clock"
	"kvorum/protocol/errors"
)

// stalledClock is the clock of a process that has stalled: time has passed, but no timer has fired.
type stalledClock struct {
	clock.Clock
	stalled atomic.Int64
}

func (c *stalledClock) Now() time.Time { return c.Clock.Now().Add(time.Duration(c.stalled.Load())) }

// resumed is a leader that has just stalled and has since appended a record with acks=1.
type resumed struct {
	*world
	clock    *stalledClock
	caughtUp chan struct{} // completes one catch-up
	answer   chan error
}

func afterPause(t *testing.T, then func(*testing.T, *resumed)) {
	// The channels of pooled waits must not cross the boundary of the synctest bubble.
	forgetWaits := func() { waits = sync.Pool{New: waits.New} }
	forgetWaits()
	defer forgetWaits()
	synctest.Test(t, func(t *testing.T) {
		w := &resumed{world: newWorld(t), clock: &stalledClock{Clock: clock.System}, caughtUp: make(chan struct{}), answer: make(chan error, 1)}
		w.ps.clock = w.clock
		w.ps.catchUp = func(ctx context.Context) {
			select {
			case <-w.caughtUp:
			case <-ctx.Done():
			}
		}
		w.publish(topic("orders"), partition("orders", 0, self, other))
		go w.ps.watchStalls(t.Context())
		time.Sleep(10 * time.Second)
		w.mustProduce("orders", 1) // completes although no follower fetches
		synctest.Wait()
		w.pause()
		go func() { w.answer <- w.produce(ProduceOptions{Acks: 1, Timeout: time.Hour}, "orders", 1).Err }()
		w.wantHeld()
		then(t, w)
	})
}

func (w *resumed) pause() { w.clock.stalled.Add(int64(minStallMs * time.Millisecond)) }

func (w *resumed) wantHeld() {
	w.t.Helper()
	time.Sleep(2 * leaseRenewInterval)
	synctest.Wait()
	if len(w.answer) > 0 {
		w.t.Fatalf("a leader that may have been replaced responded: %v", <-w.answer)
	}
}

func TestAResumedLeaderAcknowledgesNothingThatItsSuccessorLacks(t *testing.T) {
	afterPause(t, func(t *testing.T, w *resumed) {
		w.publish(elect("orders", 0, other))
		wantCode(t, <-w.answer, errors.NotLeaderOrFollower)
	})
}

func TestAResumedLeaderAcknowledgesWhatItsFollowersHave(t *testing.T) {
	afterPause(t, func(t *testing.T, w *resumed) {
		count(t, w.follow(other, from("orders", 0, 2)).Records)
		wantCode(t, <-w.answer, errors.None)
	})
}

func TestAResumedLeaderThatHasCaughtUpWaitsForNoFollower(t *testing.T) {
	afterPause(t, func(t *testing.T, w *resumed) {
		w.caughtUp <- struct{}{}
		wantCode(t, <-w.answer, errors.None)
		w.mustProduce("orders", 1)
	})
}

func TestSecondStallInvalidatesCatchUp(t *testing.T) {
	afterPause(t, func(t *testing.T, w *resumed) {
		w.pause()
		w.caughtUp <- struct{}{}
		w.wantHeld()
		w.caughtUp <- struct{}{}
		wantCode(t, <-w.answer, errors.None)
	})
}
