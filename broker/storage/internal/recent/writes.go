package recent

import "sync/atomic"

// periodMs is the length of the periods for which Writes knows the first position.
const periodMs = 5_000

// Writes tracks which bytes of a segment were written in the last two periods. Those have not been read back from the device, unless the page cache holds
// less than ten seconds of writes. One goroutine may call Add while others call Covers.
type Writes struct{ periods atomic.Pointer[[2]period] }

type period struct{ position, startMs int64 }

// Add records a write at the end of the segment.
func (w *Writes) Add(position, nowMs int64) {
	next := period{position, nowMs}
	switch p := w.periods.Load(); {
	case p == nil || position < p[1].position || nowMs < p[1].startMs-periodMs:
		w.periods.Store(&[2]period{next, next})
	case nowMs-p[1].startMs >= periodMs:
		w.periods.Store(&[2]period{p[1], next})
	}
}

// Covers reports whether all bytes from a position on were written recently.
func (w *Writes) Covers(position, nowMs int64) bool {
	covers := func(p period) bool {
		return position >= p.position && nowMs >= p.startMs && nowMs-p.startMs <= 2*periodMs
	}
	p := w.periods.Load()
	return p != nil && (covers(p[0]) || covers(p[1]))
}
