package storage

import "sync/atomic"

// Rolls by age may take a rollShare-th of a log directory's time, after a burst of rollBurstMs.
const rollShare, rollBurstMs = 5, 500

// RollPace postpones the rolls by age in a log directory with a slow disk. The segments of a topic expire together, and each roll waits for fsyncs, so
// one request could otherwise block a follower for longer than it may lag. A nil RollPace postpones nothing. It is safe for concurrent use.
type RollPace struct {
	// NowMs reads a monotonic clock.
	NowMs func() int64
	// paidMs is the time at which the earlier rolls will have been within their share.
	paidMs atomic.Int64
}

// run calls roll unless the roll is postponed.
func (p *RollPace) run(roll func()) {
	if p == nil {
		roll()
		return
	}
	startMs := p.NowMs()
	if p.paidMs.Load()-startMs >= rollShare*rollBurstMs {
		return
	}
	roll()
	p.paidMs.Store(max(p.paidMs.Load(), startMs) + rollShare*(p.NowMs()-startMs))
}
