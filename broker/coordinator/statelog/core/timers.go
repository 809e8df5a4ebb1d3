package core

import "container/heap"

// retryTimerMs is the default delay before a timer fires again if its records could not be appended.
const retryTimerMs = 500

// timers holds the timers of one core in a heap ordered by deadline.
type timers struct {
	heap  []*timer
	named map[Timer]*timer
}

type timer struct {
	name          Timer
	atMs, retryMs int64
	index         int
}

func newTimers() *timers { return &timers{named: map[Timer]*timer{}} }

// set schedules or reschedules a timer. A deadline of 0 cancels it.
func (ts *timers) set(c TimerChange) {
	t, ok := ts.named[c.Timer]
	switch {
	case c.AtMs == 0:
		if ok {
			heap.Remove(ts, t.index)
		}
	case ok:
		t.atMs, t.retryMs = c.AtMs, c.RetryMs
		heap.Fix(ts, t.index)
	default:
		heap.Push(ts, &timer{name: c.Timer, atMs: c.AtMs, retryMs: c.RetryMs})
	}
}

// next returns the earliest deadline, or Never if there are no timers.
func (ts *timers) next() int64 {
	if len(ts.heap) == 0 {
		return Never
	}
	return ts.heap[0].atMs
}

// due returns the earliest timer if it has expired.
func (ts *timers) due(nowMs int64) (*timer, bool) {
	if ts.next() > nowMs {
		return nil, false
	}
	return ts.heap[0], true
}

// Len, Less and Swap implement heap.Interface.
func (ts *timers) Len() int           { return len(ts.heap) }
func (ts *timers) Less(i, j int) bool { return ts.heap[i].atMs < ts.heap[j].atMs }
func (ts *timers) Swap(i, j int) {
	ts.heap[i], ts.heap[j] = ts.heap[j], ts.heap[i]
	ts.heap[i].index, ts.heap[j].index = i, j
}

// Push implements heap.Interface.
func (ts *timers) Push(x any) {
	t := x.(*timer)
	t.index = len(ts.heap)
	ts.heap = append(ts.heap, t)
	ts.named[t.name] = t
}

// Pop implements heap.Interface.
func (ts *timers) Pop() any {
	last := len(ts.heap) - 1
	t := ts.heap[last]
	ts.heap[last] = nil
	ts.heap = ts.heap[:last]
	delete(ts.named, t.name)
	return t
}
