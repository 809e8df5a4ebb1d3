// Package loop starts, wakes and pauses the background loops of a broker.
package loop

import (
	"context"
	"sync"
	"time"

	"kvorum/internal/clock"
)

// RunAll runs each loop in its own goroutine, and returns when all of them have returned.
func RunAll(ctx context.Context, loops ...func(context.Context)) {
	var running sync.WaitGroup
	for _, run := range loops {
		running.Go(func() { run(ctx) })
	}
	running.Wait()
}

// Start is like RunAll, but returns immediately. stop cancels the loops and waits for them.
func Start(ctx context.Context, loops ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { RunAll(ctx, loops...) })
	return func() {
		cancel()
		running.Wait()
	}
}

// ForEach calls f for every item, for at most limit items at a time, and waits for all calls.
func ForEach[T any](items []T, limit int, f func(T)) {
	if len(items) == 1 {
		f(items[0])
		return
	}
	var running sync.WaitGroup
	next := make(chan T)
	for range min(limit, len(items)) {
		running.Go(func() {
			for item := range next {
				f(item)
			}
		})
	}
	for _, item := range items {
		next <- item
	}
	close(next)
	running.Wait()
}

// Sleep is like clock.Sleep, for any clock.
func Sleep(ctx context.Context, c clock.Clock, d time.Duration) bool {
	return Await(ctx, c, nil, max(d, 0))
}

// Forever is the timeout of an Await that has none.
const Forever time.Duration = -1

// Await waits until wake has a signal, the timeout has elapsed or ctx is done. It reports whether the timeout has elapsed. wake may be nil.
func Await(ctx context.Context, c clock.Clock, wake <-chan struct{}, timeout time.Duration) (elapsed bool) {
	var due <-chan time.Time
	if timeout != Forever {
		timer := c.NewTimer(timeout)
		defer timer.Stop()
		due = timer.C()
	}
	select {
	case <-due:
		return true
	case <-wake:
	case <-ctx.Done():
	}
	return false
}

// Wake signals a channel with capacity 1, unless a signal is already pending. It never blocks.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Mailbox passes the latest value from one sender to a loop. A value that the loop has not received yet is replaced.
type Mailbox[T any] chan T

// NewMailbox returns an empty Mailbox.
func NewMailbox[T any]() Mailbox[T] { return make(chan T, 1) }

// Put never blocks. It must not be called concurrently.
func (m Mailbox[T]) Put(value T) {
	select {
	case <-m:
	default:
	}
	m <- value
}
