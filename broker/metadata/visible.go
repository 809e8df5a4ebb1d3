package metadata

import (
	"context"
	"sync"
	"sync/atomic"

	"kvorum/metadatalog/image"
)

// Visible holds the latest image that every component of the broker has applied, so the broker can already serve anything that a request reads from
// it. It is safe for concurrent use.
type Visible struct{ watched[image.Image] }

// NewVisible returns a Visible that holds the empty image.
func NewVisible() *Visible {
	v := new(Visible)
	v.Publish(image.Empty())
	return v
}

// watched holds a value for whose changes goroutines can wait. The first call must be Publish.
type watched[T any] struct {
	value atomic.Pointer[T] // read without the lock, because every request reads the image

	mu      sync.Mutex
	changed chan struct{} // closed when the next value is published
}

// Load returns the current value.
func (w *watched[T]) Load() *T { return w.value.Load() }

// Publish replaces the current value.
func (w *watched[T]) Publish(value *T) {
	w.value.Store(value)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.changed != nil {
		close(w.changed)
	}
	w.changed = make(chan struct{})
}

// Wait blocks until the current value satisfies ok. It returns ctx's error if ctx is done first.
func (w *watched[T]) Wait(ctx context.Context, ok func(*T) bool) error {
	for {
		w.mu.Lock()
		changed := w.changed
		w.mu.Unlock()
		if ok(w.Load()) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
