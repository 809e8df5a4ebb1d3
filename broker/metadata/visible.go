package metadata

import (
	"context"
	"sync"
	"sync/atomic"

	"kvorum/metadatalog/image"
)

// Visible holds the latest image that every component of the broker has applied, so the broker can already serve anything that a request reads from
// it. It is safe for concurrent use.
type Visible struct {
	image atomic.Pointer[image.Image] // read by every request

	mu      sync.Mutex
	changed chan struct{} // closed when the next image is published
}

// NewVisible returns a Visible that holds the empty image.
func NewVisible() *Visible {
	v := &Visible{changed: make(chan struct{})}
	v.image.Store(image.Empty())
	return v
}

// Load returns the current image.
func (v *Visible) Load() *image.Image { return v.image.Load() }

// Publish makes im the current image.
func (v *Visible) Publish(im *image.Image) {
	v.image.Store(im)
	v.mu.Lock()
	defer v.mu.Unlock()
	close(v.changed)
	v.changed = make(chan struct{})
}

// Wait blocks until the current image satisfies ok. It returns ctx's error if ctx is done first.
func (v *Visible) Wait(ctx context.Context, ok func(*image.Image) bool) error {
	for {
		v.mu.Lock()
		changed := v.changed
		v.mu.Unlock()
		if ok(v.Load()) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
