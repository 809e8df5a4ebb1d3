// Package core divides a broker's time between producers and background work. Each period starts with a pause of at most half of the period, in which the
// work that exceeds its share waits. The decisions depend only on byte counts. See docs/internals/design/0030-background-work.md.
//
//kvorum:pure
package core

import "time"

const (
	// Period is the time from the start of one pause to the start of the next. It is long compared with a unit of work and with the offset between
	// synchronized clocks, and short compared with every timeout.
	Period = 200 * time.Millisecond
	// MaxPause is the longest pause. Work therefore runs for at least half of the time, whatever the load.
	MaxPause = Period / 2
	// shareFactor is the number of bytes that a flow may process for each produced byte without pausing. A flow that follows the logs therefore gains on them.
	shareFactor = 2
	// The pause reaches MaxPause when the producers write one byte for every contentionFactor bytes of work, and is proportionally shorter below that. The
	// factor is large, because a produced byte is also replicated and flushed, and because the work has already slowed the producers down.
	contentionFactor = 16
)

// Core is the state of one broker's scheduler. The zero value is ready for use. Advance must precede the other methods.
type Core struct {
	// start is the start of the current period. Periods follow the wall clock, so that the brokers of a cluster pause together: a producer also waits for
	// the followers, and a follower receives copies from several leaders.
	start time.Time
	// producedBefore is the number of bytes that had been produced when Advance first saw the current period.
	producedBefore int64
	// pause is the length of the current period's pause.
	pause time.Duration
	// flows holds the flows that have worked in this period or the previous one, or that still exceed their share.
	flows map[Flow]flowState

	delayed [Kinds]time.Duration
	// waiting is true for a kind whose wait in the current pause has been added to delayed.
	waiting [Kinds]bool
}

type flowState struct {
	// bytes and previousBytes are the work of the current and of the previous period.
	bytes, previousBytes int64
	// excess is the number of bytes by which the flow was ahead of its share at the start of the period. It is limited to one period's share in either
	// direction, so that neither a burst nor idle time has a lasting effect.
	excess int64
}

// Advance moves to the period that contains now. produced is the total number of bytes that producers have written.
func (c *Core) Advance(now time.Time, produced int64) {
	start := now.Truncate(Period)
	if start.Equal(c.start) {
		return
	}
	if start.Equal(c.start.Add(Period)) {
		c.divide(produced - c.producedBefore)
	} else { // No work has run for a whole period, or the clock has been set.
		c.pause, c.flows = 0, nil
	}
	c.start = start
	c.producedBefore = produced
	c.waiting = [Kinds]bool{}
}

// divide decides, from the period that has ended, which flows wait in the next pause and how long that pause is.
func (c *Core) divide(produced int64) {
	share := shareFactor * produced
	var work int64
	for flow, f := range c.flows {
		work += f.bytes
		if excess := min(max(f.excess+f.bytes-share, -share), share); f.bytes > 0 || excess > 0 {
			c.flows[flow] = flowState{previousBytes: f.bytes, excess: excess}
		} else {
			delete(c.flows, flow)
		}
	}
	c.pause = 0
	if work > 0 {
		c.pause = time.Duration(float64(MaxPause) * min(contentionFactor*float64(produced)/float64(work), 1))
	}
}

// Charge records work that a flow has performed.
func (c *Core) Charge(flow Flow, bytes int) {
	if c.flows == nil {
		c.flows = map[Flow]flowState{}
	}
	f := c.flows[flow]
	f.bytes += int64(bytes)
	c.flows[flow] = f
}

// Delay returns how long a flow must wait before its next unit of work, which is at most MaxPause.
func (c *Core) Delay(now time.Time, flow Flow) time.Duration {
	delay := c.start.Add(c.pause).Sub(now)
	if delay <= 0 || c.flows[flow].excess <= 0 {
		return 0
	}
	if !c.waiting[flow.Kind] {
		c.waiting[flow.Kind] = true
		c.delayed[flow.Kind] += delay
	}
	return delay
}

// Delayed returns the total time for which work of a kind has waited. Concurrent waits count once.
func (c *Core) Delayed(kind Kind) time.Duration { return c.delayed[kind] }

// PausedRate returns the recent throughput, in bytes per second, of the flows of a kind that exceed their share. It is 0 if none does.
func (c *Core) PausedRate(kind Kind) float64 {
	var bytes int64
	for flow, f := range c.flows {
		if flow.Kind == kind && f.excess > 0 {
			bytes += f.previousBytes
		}
	}
	return float64(bytes) / Period.Seconds()
}
