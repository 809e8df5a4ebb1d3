package listener

import "testing"

// Doubling a buffer all the way would copy a large Produce request a second time.
func TestLargeFrameGrowsInOneStepAfterItsFirstMebibyte(t *testing.T) {
	const size = 33 << 20
	b, copied := make([]byte, firstChunk), 0
	for cap(b) < size {
		received := cap(b)
		b, copied = grow(b[:received], size), copied+received
		if received < lastDoubling && cap(b) > 2*received {
			t.Errorf("%d bytes are allocated after %d have arrived", cap(b), received)
		}
	}
	if copied > 2*lastDoubling {
		t.Errorf("%d bytes were copied, want at most %d", copied, 2*lastDoubling)
	}
	budget := NewBudget(DefaultBudget)
	if budget.putFrame(b); cap(budget.getFrame(size)) != cap(b) {
		t.Errorf("a buffer of %d bytes cannot be reused for the next frame", cap(b))
	}
}
