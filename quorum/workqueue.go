package quorum

import (
	"context"
	"sync"
)

// workQueue passes one kind of work from the loop to a worker. Each element holds the work requested by one step. The worker receives from steps, and
// closes done when it stops receiving.
type workQueue[T any] struct {
	steps chan []T
	done  chan struct{}
}

// workQueueSize is the number of steps whose work can be queued. Starting queued work is fast. The loop blocks if the queue is full.
const workQueueSize = 64

func newWorkQueue[T any]() workQueue[T] {
	return workQueue[T]{steps: make(chan []T, workQueueSize), done: make(chan struct{})}
}

// submit queues the work of one step. Only the loop calls it.
func (h workQueue[T]) submit(work []T) {
	if len(work) == 0 {
		return
	}
	select {
	case h.steps <- work:
	case <-h.done:
	}
}

// each runs every submitted item in its own goroutine until ctx is done, and then waits for the running items. Concurrency is limited by the amount
// of work that the core has in flight.
func (h workQueue[T]) each(ctx context.Context, do func(T)) {
	var running sync.WaitGroup
	defer running.Wait()
	defer close(h.done)
	for {
		select {
		case steps := <-h.steps:
			for _, work := range steps {
				running.Go(func() { do(work) })
			}
		case <-ctx.Done():
			return
		}
	}
}
