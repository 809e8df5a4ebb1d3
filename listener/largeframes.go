package listener

import (
	"slices"
	"sync"
	"time"
)

// largeFrameLifetime is how long an unused large buffer is retained.
const largeFrameLifetime = 5 * time.Second

// largeFrames retains the idle buffers of the largest Produce requests, which can hold a full batch for each of a hundred partitions. Unlike a sync.Pool,
// it has a limit, and each buffer is available to every CPU. It is safe for concurrent use.
type largeFrames struct {
	limit int64 // largest total capacity of the buffers

	mu      sync.Mutex
	buffers []*idleBuffer // oldest first
	total   int64
}

type idleBuffer struct {
	bytes  []byte
	expiry *time.Timer
}

// take returns the most recently used buffer that a frame of the given size fills by more than half, or nil if there is none.
func (l *largeFrames) take(size int) []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, b := range slices.Backward(l.buffers) {
		if cap(b.bytes)/2 < size && size <= cap(b.bytes) {
			return l.remove(i)
		}
	}
	return nil
}

// put retains a buffer, and drops the oldest buffers above the limit.
func (l *largeFrames) put(bytes []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := &idleBuffer{bytes: bytes[:0]}
	b.expiry = time.AfterFunc(largeFrameLifetime, func() { l.expire(b) })
	l.buffers, l.total = append(l.buffers, b), l.total+int64(cap(bytes))
	for l.total > l.limit {
		l.remove(0)
	}
}

func (l *largeFrames) expire(b *idleBuffer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.Index(l.buffers, b); i >= 0 {
		l.remove(i)
	}
}

// remove removes a buffer from the list and returns it. l.mu must be held.
func (l *largeFrames) remove(i int) []byte {
	b := l.buffers[i]
	b.expiry.Stop()
	l.buffers, l.total = slices.Delete(l.buffers, i, i+1), l.total-int64(cap(b.bytes))
	bytes := b.bytes
	b.bytes = nil // The runtime can retain a stopped timer, which refers to b.
	return bytes
}
