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

// pausing is the clock of a process that has stood still: time has passed, and no timer has fired.
type pausing struct {
	clock.Clock
	stood atomic.Int64
}

func (c *pausing) Now() time.Time { return c.Clock.Now().Add(time.Duration(c.stood.Load())) }

// resumed is a leader that has just stood still, and has appended a record with acks=1 since.
type resumed struct {
	*world
	clock    *pausing
	caughtUp chan struct{} // ends one catching up
	answer   chan error
}

func afterPause(t *testing.T, then func(*testing.T, *resumed)) {
	// The channels of pooled waits must neither enter the bubble nor leave it.
	forgetWaits := func() { waits = sync.Pool{New: waits.New} }
	forgetWaits()
	defer forgetWaits()
	synctest.Test(t, func(t *testing.T) {
		w := &resumed{world: newWorld(t), clock: &pausing{Clock: clock.System}, caughtUp: make(chan struct{}), answer: make(chan error, 1)}
		w.ps.clock = w.clock
		w.ps.catchUp = func(ctx context.Context) {
			select {
			case <-w.caughtUp:
			case <-ctx.Done():
			}
		}
		w.publish(topic("orders"), partition("orders", 0, self, other))
		go w.ps.watchPauses(t.Context())
		time.Sleep(10 * time.Second)
		w.mustProduce("orders", 1) // no follower fetches, and nothing waits for one
		synctest.Wait()
		w.pause()
		go func() { w.answer <- w.produce(ProduceOptions{Acks: 1, Timeout: time.Hour}, "orders", 1).Err }()
		w.wantHeld()
		then(t, w)
	})
}

func (w *resumed) pause() { w.clock.stood.Add(int64(pauseMs * time.Millisecond)) }

func (w *resumed) wantHeld() {
	w.t.Helper()
	time.Sleep(2 * pulse)
	synctest.Wait()
	if len(w.answer) > 0 {
		w.t.Fatalf("a leader that may have a successor has answered: %v", <-w.answer)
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

func TestWhatWasHeardBeforeASecondPauseDoesNotCount(t *testing.T) {
	afterPause(t, func(t *testing.T, w *resumed) {
		w.pause()
		w.caughtUp <- struct{}{}
		w.wantHeld()
		w.caughtUp <- struct{}{}
		wantCode(t, <-w.answer, errors.None)
	})
}
