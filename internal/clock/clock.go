// Package clock provides time to shells. Cores receive times as values; the shells around them take a Clock, which is the system clock in production
// and a simulated clock in the simulator. The package imports no other kvorum package.
package clock

import (
	"context"
	"time"
)

// Clock provides the current time and timers.
type Clock interface {
	// Now returns the wall-clock time. The difference between two results is monotonic.
	Now() time.Time
	// NewTimer returns a timer that sends the time on C once, after d.
	NewTimer(d time.Duration) Timer
	// AfterFunc calls f in its own goroutine after d. The returned timer's C is nil.
	AfterFunc(d time.Duration, f func()) Timer
}

// Timer is a one-shot timer that can be reset. As with time.Timer, no stale value is received after Stop or Reset.
type Timer interface {
	C() <-chan time.Time
	// Stop reports whether the call prevented the timer from firing.
	Stop() bool
	// Reset restarts the timer and reports whether it was active.
	Reset(d time.Duration) bool
}

// Sleep waits for d on the system clock. It returns false if ctx is done first.
func Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// StartAfter calls f in its own goroutine after d; until then it costs only a timer. The caller must call end exactly once. end cancels f's context
// and, if f has started, waits for it to return.
func StartAfter(ctx context.Context, d time.Duration, f func(context.Context)) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	timer := time.AfterFunc(d, func() {
		defer close(done)
		f(ctx)
	})
	return func() {
		if cancel(); !timer.Stop() {
			<-done
		}
	}
}

// Steady converts times to monotonic Unix milliseconds: the wall-clock time of the first reading plus the time elapsed since. Use it for deadlines,
// ages and rates within this process, so that a wall-clock jump does not expire sessions. Timestamps that are stored for another process, or compared
// with stored timestamps, must use the wall clock instead.
//
// The zero value starts at the first time passed to Ms. After that it is safe for concurrent use.
type Steady struct{ began time.Time }

// SteadyFrom returns a millisecond clock that starts at the given time.
func SteadyFrom(start time.Time) Steady { return Steady{start} }

// Ms converts t to milliseconds. t should have a monotonic reading, as the results of Now do; otherwise Ms uses its wall-clock reading.
func (s *Steady) Ms(t time.Time) int64 {
	if s.began.IsZero() {
		s.began = t
	}
	return s.began.UnixMilli() + t.Sub(s.began).Milliseconds()
}

// System is the operating system's clock.
var System Clock = system{}

type system struct{}

func (system) Now() time.Time { return time.Now() }

func (system) NewTimer(d time.Duration) Timer { return timer{time.NewTimer(d)} }

func (system) AfterFunc(d time.Duration, f func()) Timer { return timer{time.AfterFunc(d, f)} }

type timer struct{ *time.Timer }

func (t timer) C() <-chan time.Time { return t.Timer.C }
