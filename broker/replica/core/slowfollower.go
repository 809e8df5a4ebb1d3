package core

import (
	"cmp"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// An acks=all write waits for the slowest in-sync follower. The leader therefore samples how long each follower takes to replicate a write, and removes a
// follower that is consistently much slower than another. See docs/internals/design/0017-fast-failover.md.

const (
	// slowRatio is how many times as long as the fastest follower a slow follower takes. If all followers are slow, the cause is the leader or the load.
	slowRatio = 10
	// A follower leaves the ISR after minSlowSamples consecutive slow evaluations that span slowWindowMs.
	minSlowSamples = 3
	slowWindowMs   = 3000
	// A follower whose flushes take slowDiskMs gets slowDiskAllowanceMs, because a segment roll or a new log needs many fsyncs in a row.
	slowDiskMs, slowDiskAllowanceMs = 50, 10_000
	// firstHoldDownMs is how long a follower stays out of the ISR after an early removal. The period doubles for each further removal, at most
	// maxHoldDownDoublings times, until the follower has not been removed for holdDownResetMs.
	firstHoldDownMs      = 10_000
	maxHoldDownDoublings = 3
	holdDownResetMs      = 600_000
)

// latencySample is the write whose replication the leader is timing.
type latencySample struct {
	end     kafka.Offset // 0 if no write is being timed
	startMs int64
}

// followerHealth is the leader's assessment of one follower.
type followerHealth struct {
	// latencyMs is how long the follower took to replicate the sample, rounded up. It is 0 until then.
	latencyMs int64
	evaluated bool // latencyMs has been counted
	// flushMs is how long the follower needs to flush a response, according to its last fetch.
	flushMs int64
	// slowSamples counts the consecutive slow evaluations since slowSinceMs. A sample that the follower still lacks counts each time.
	slowSamples int
	slowSinceMs int64
	// heldUntilMs is the end of the latest hold-down period, and removals counts the recent ones.
	heldUntilMs int64
	removals    int
}

// StartSample starts timing the latest append, unless a sample is in progress or no follower could be removed. If it returns true, the shell must deliver
// EvaluateSample events until Sampling returns false.
func (l *Leader) StartSample(nowMs int64) bool {
	if l.slowMs == 0 || l.Sampling() || l.replicas <= l.floor() {
		return false
	}
	l.sample = latencySample{end: l.end, startMs: nowMs}
	for i := range l.followers {
		f := &l.followers[i]
		f.health.latencyMs, f.health.evaluated = 0, false
		l.timeFetch(f, nowMs)
	}
	return true
}

// Sampling reports whether a sample is in progress.
func (l *Leader) Sampling() bool { return l.sample.end > 0 }

// timeFetch records the follower's latency if it has just replicated the sample.
func (l *Leader) timeFetch(f *follower, nowMs int64) {
	if l.Sampling() && f.health.latencyMs == 0 && f.end >= l.sample.end {
		f.health.latencyMs = max(0, nowMs-l.sample.startMs) + 1
	}
}

// evaluateSample compares the followers and proposes to remove a slow one. The sample ends once every in-sync follower has replicated it.
func (l *Leader) evaluateSample(nowMs int64) *Proposal {
	if !l.Sampling() {
		return nil
	}
	elapsedMs, complete := nowMs-l.sample.startMs, true
	for i := range l.followers {
		f := &l.followers[i]
		h := &f.health
		switch {
		case h.evaluated:
		case cmp.Or(h.latencyMs, elapsedMs) >= l.slowLimitMs(f, elapsedMs):
			l.recordSlow(f, nowMs)
		case h.latencyMs > 0:
			h.slowSamples = 0
		}
		h.evaluated = h.latencyMs > 0
		complete = complete && (h.evaluated || !l.inISR(f.id))
	}
	if complete {
		l.sample = latencySample{}
	} else if elapsedMs >= slowWindowMs {
		l.releaseFastFollowers(nowMs) // an in-sync follower is stuck, even if no other follower is comparable
	}
	return l.removeSlow(nowMs)
}

// slowLimitMs returns the latency from which a follower is slow. A follower outside the leader's rack is compared only with other such followers, because
// a distant replica is slow by design. So is a replica that flushes to a slow disk.
func (l *Leader) slowLimitMs(f *follower, elapsedMs int64) int64 {
	fastestMs := elapsedMs
	for _, other := range l.followers {
		if other.health.latencyMs > 0 && (f.rack == l.rack || other.rack != l.rack) {
			fastestMs = min(fastestMs, other.health.latencyMs)
		}
	}
	return max(l.slowMs, slowRatio*fastestMs) + f.health.diskAllowanceMs()
}

// diskAllowanceMs returns the latency that the follower's disk explains. A record can wait for the flush in progress, and then for its own.
func (h *followerHealth) diskAllowanceMs() int64 {
	if h.flushMs >= slowDiskMs {
		return slowDiskAllowanceMs
	}
	return 2 * h.flushMs
}

func (l *Leader) recordSlow(f *follower, nowMs int64) {
	h := &f.health
	if h.slowSamples++; h.slowSamples == 1 {
		h.slowSinceMs = l.sample.startMs
	}
	if nowMs < h.heldUntilMs && h.slowSamples >= minSlowSamples && l.dispensable(f) { // the follower has not recovered yet
		h.heldUntilMs = max(h.heldUntilMs, nowMs+l.holdDownMs()/2)
	}
}

// removeSlow proposes an ISR without the first follower that has been slow for long enough.
func (l *Leader) removeSlow(nowMs int64) *Proposal {
	for i := range l.followers {
		switch f := &l.followers[i]; {
		case !l.inISR(f.id) || f.health.slowSamples < minSlowSamples:
		case !l.dispensable(f):
			l.releaseFastFollowers(nowMs)
		case l.proposal == nil && nowMs-f.health.slowSinceMs >= slowWindowMs:
			l.holdDown(f, nowMs)
			return l.propose(slices.DeleteFunc(slices.Clone(l.isr), func(id kafka.BrokerID) bool { return id == f.id }))
		}
	}
	return nil
}

// releaseFastFollowers ends the hold-down of the followers that have recovered, so that they can replace an in-sync follower that has failed since.
func (l *Leader) releaseFastFollowers(nowMs int64) {
	for i := range l.followers {
		if h := &l.followers[i].health; h.latencyMs > 0 && h.slowSamples == 0 {
			h.heldUntilMs = min(h.heldUntilMs, nowMs)
		}
	}
}

// floor returns the smallest ISR that an early removal may leave.
func (l *Leader) floor() int { return max(2, l.minISR) }

// dispensable reports whether the partition can do without a slow follower. The rest of the ISR must reach the floor. The follower must also not be the
// only copy outside the leader's rack. A reassignment completes only when all its replicas are in sync at the same time.
func (l *Leader) dispensable(f *follower) bool {
	remaining, otherRack := 1, false
	for _, other := range l.followers {
		if other.id != f.id && l.inISR(other.id) {
			remaining, otherRack = remaining+1, otherRack || other.rack != l.rack
		}
	}
	return f.fastFailover && l.adding == 0 && (remaining >= l.floor() || planted.Is(planted.IgnoreISRFloor)) && (otherRack || f.rack == l.rack)
}

// holdDownMs returns the first hold-down period. It is shorter on a broker that is configured to change ISRs quickly.
func (l *Leader) holdDownMs() int64 { return min(firstHoldDownMs, l.lagMaxMs/3) }

// holdDown starts a period in which the follower stays out of the ISR, so that an intermittent fault does not block writes each time.
func (l *Leader) holdDown(f *follower, nowMs int64) {
	h := &f.health
	if nowMs-h.heldUntilMs >= holdDownResetMs {
		h.removals = 0
	}
	h.heldUntilMs = nowMs + l.holdDownMs()<<min(h.removals, maxHoldDownDoublings)
	h.removals, h.slowSamples = h.removals+1, 0
	f.caughtUpMs = longAgo
}

// heldDown reports whether a follower must stay out of the ISR. An ISR below the floor accepts any follower.
func (l *Leader) heldDown(f *follower, nowMs int64) bool {
	return nowMs < f.health.heldUntilMs && len(l.isr) >= l.floor()
}

// keepOut updates a follower that has fetched from outside the ISR. The hold-down of a follower with a known fault ends only after the fault.
func (l *Leader) keepOut(f *follower, e FollowerFetched) {
	if e.Faulty && f.fastFailover {
		f.health.heldUntilMs = max(f.health.heldUntilMs, e.NowMs+l.holdDownMs())
	}
	if l.heldDown(f, e.NowMs) {
		f.caughtUpMs = longAgo // the follower may fail again before the hold-down ends, and the high watermark must not wait for it then
	}
}

// holdDownRemoved holds down the followers that the controller has removed from the ISR on its own, although they are not fenced. The high watermark
// would otherwise keep waiting for them, because they were caught up a moment ago.
func (l *Leader) holdDownRemoved(isr []kafka.BrokerID, nowMs int64) {
	for i := range l.followers {
		f := &l.followers[i]
		if f.fastFailover && l.inISR(f.id) && !slices.Contains(isr, f.id) && (l.proposal == nil || l.proposal.Has(f.id)) {
			l.holdDown(f, nowMs)
		}
	}
}
