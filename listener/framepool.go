package listener

import (
	"math/bits"
	"sync"
)

// Buffers for Produce frames are reused, because at 600 MB/s the garbage would trigger the collector many times per second. Buffer sizes are powers
// of two, so at most half of a buffer is wasted. Two garbage collections without use empty the pools. Buffers that are too large for the pools are
// reused through largeFrames.
const (
	minFrameBits = 12 // smaller frames are not worth pooling
	maxFrameBits = 24 // a sync.Pool can hold one idle buffer per CPU, which is too much for larger frames
	// firstChunk is the initial allocation for a body if no pooled buffer is available. The buffer doubles as data arrives, so a client that only
	// announces a large frame consumes budget but little memory.
	firstChunk = 64 << 10
	// lastDoubling is the capacity from which a buffer grows to the size of the whole frame in one step. Doubling further would copy a large frame once
	// more, into memory that is used only once. The client is authenticated and has been charged for the whole frame.
	lastDoubling = 1 << 20
)

var framePools [maxFrameBits - minFrameBits + 1]sync.Pool

// frameClass returns the index of the pool for frames of the given size. ok is false if the size is too large to pool.
func frameClass(size int) (class int, ok bool) {
	class = max(bits.Len(uint(size-1)), minFrameBits) - minFrameBits
	return class, class < len(framePools)
}

// getFrame returns an empty buffer for a frame of the given size. It is either a pooled buffer that fits the whole frame or a new initial chunk.
func (b *Budget) getFrame(size int) []byte {
	class, ok := frameClass(size)
	if !ok {
		if used := b.idle.take(size); used != nil {
			return used
		}
		return make([]byte, 0, firstChunk)
	}
	if used, ok := framePools[class].Get().(*[]byte); ok {
		return (*used)[:0]
	}
	return make([]byte, 0, min(1<<(class+minFrameBits), firstChunk))
}

// putFrame returns a buffer that is no longer in use to its pool. The pointer that wraps the slice is not reused, which costs 24 bytes per frame.
func (b *Budget) putFrame(buffer []byte) {
	size := cap(buffer)
	switch class, ok := frameClass(size); {
	case !ok:
		b.idle.put(buffer)
	case size == 1<<(class+minFrameBits):
		framePools[class].Put(&buffer)
	}
}

// grow returns a copy of b with more capacity, for a frame of the given total size.
func grow(b []byte, size int) []byte {
	want := 1 << bits.Len(uint(size-1))
	if cap(b) < lastDoubling {
		want = min(want, 2*cap(b))
	}
	return append(make([]byte, 0, want), b...)
}
