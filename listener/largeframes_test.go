package listener

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLargeFramesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := largeFrames{limit: 256}
		for _, capacity := range []int{32, 64, 128, 64} {
			l.put(make([]byte, 1, capacity))
		}
		for _, c := range []struct {
			name           string
			size, capacity int
		}{
			{"the oldest buffer is dropped, and a larger one is not wasted", 32, 0},
			{"no buffer is large enough", 129, 0},
			{"a frame that just exceeds half", 65, 128},
			{"a buffer is handed out only once", 128, 0},
			{"the first of two buffers", 64, 64},
			{"the second of two buffers", 33, 64},
		} {
			if b := l.take(c.size); len(b) != 0 || cap(b) != c.capacity {
				t.Errorf("%s: got length %d and capacity %d for %d bytes, want 0 and %d", c.name, len(b), cap(b), c.size, c.capacity)
			}
		}
		if l.put(make([]byte, 512)); l.take(512) != nil {
			t.Error("a buffer above the limit was retained")
		}
	})
}

func TestLargeFramesExpireUnlessTheyAreUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := largeFrames{limit: 256}
		l.put(make([]byte, 64))
		l.put(make([]byte, 64))
		for range 3 {
			time.Sleep(largeFrameLifetime / 2)
			l.put(l.take(64))
		}
		if first, second := l.take(64), l.take(64); first == nil || second != nil {
			t.Errorf("the buffer in use was retained: %t, and the unused buffer: %t; want only the first", first != nil, second != nil)
		}
	})
}
