package httplimit

import (
	"context"
	"sync"

	"kvorum/internal/bounded/fair"
)

// Semaphore limits short tasks, such as page loads, in total and per owner. An owner's excess tasks wait in a separate queue, so they do not delay the
// tasks of other owners. The connection limit bounds the number of waiting tasks.
type Semaphore struct {
	slots    chan struct{}
	perOwner int

	mu     sync.Mutex
	queues map[fair.Owner]*queue
}

type queue struct {
	slots chan struct{}
	tasks int // running or waiting; guarded by Semaphore.mu
}

// NewSemaphore returns a semaphore with total slots, of which one owner can hold perOwner.
func NewSemaphore(total, perOwner int) *Semaphore {
	return &Semaphore{slots: make(chan struct{}, total), perOwner: perOwner, queues: map[fair.Owner]*queue{}}
}

// Running returns the number of slots in use.
func (s *Semaphore) Running() int { return len(s.slots) }

// Do waits for a slot and runs task. It returns the error of ctx if ctx ends first.
func (s *Semaphore) Do(ctx context.Context, owner fair.Owner, task func() error) error {
	own := s.count(owner, 1)
	defer s.count(owner, -1)
	return withSlot(ctx, own.slots, func() error { return withSlot(ctx, s.slots, task) })
}

// count changes the number of an owner's tasks, and returns the owner's queue.
func (s *Semaphore) count(owner fair.Owner, change int) *queue {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.queues[owner]
	if q == nil {
		q = &queue{slots: make(chan struct{}, s.perOwner)}
		s.queues[owner] = q
	}
	if q.tasks += change; q.tasks == 0 {
		delete(s.queues, owner)
	}
	return q
}

func withSlot(ctx context.Context, slots chan struct{}, task func() error) error {
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
		return task()
	case <-ctx.Done():
		return ctx.Err()
	}
}
