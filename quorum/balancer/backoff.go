package balancer

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"kvorum/internal/kafka"
)

const (
	// maxBackOffLevel limits the back-off to a sixteenth of the configured rate, so that moves finish even if latency has risen for another reason.
	maxBackOffLevel = 4
	// minRequests is the number of requests below which a 99th percentile is too noisy to use.
	minRequests = 20
	// minLatencyRiseMicros is a rise in latency that is too small to act on, however low the baseline.
	minLatencyRiseMicros = 2000
	// minStartPauseMs and maxStartPauseMs separate the steps that start moves, without back-off and with full back-off. That is about 240 moves per second,
	// and about one.
	minStartPauseMs, maxStartPauseMs = 50, 800
)

// backOff slows the moves down while the cluster does worse than it did before they began.
type backOff struct {
	// level is the number of times that the rate, the moves per broker and the frequency of starts are halved. reason explains the last increase.
	level      int
	reason     string
	adjustedMs int64
	// isrSuffers is true while more replicas are out of sync than before the moves. No move starts then. isrHealthyMs is when it was last false.
	isrSuffers   bool
	isrHealthyMs int64

	// measuring is true from the start of a move until a report has been requested, which may be after the move has ended. disturbed is true from the start
	// of a move until a report covers a period without moves.
	measuring, disturbed bool

	// These are the baselines: each broker's 99th percentile of produce latency in microseconds, and the number of lagging replicas.
	latency map[kafka.BrokerID]int64
	lagging int
}

// rate returns the rate at which each broker may copy existing data, in bytes per second.
func (b *Balancer) rate() int64 { return b.settings.ThrottleBytesPerSecond >> b.backOff.level }

// startPauseMs returns the time between the steps that start moves. Each move briefly disturbs clients however little it copies, because every broker
// applies its metadata changes, and clients must follow a new leader.
func (b *Balancer) startPauseMs() int64 {
	return max(min(b.settings.IntervalMs, maxStartPauseMs)>>(maxBackOffLevel-b.backOff.level), minStartPauseMs)
}

// startsPerStep returns the number of moves that one step may start.
func (b *Balancer) startsPerStep() int { return max(maxWritesPerStep>>b.backOff.level, 1) }

// startSlowly backs off fully before the first move of a series, if clients are producing. At the full rate, small partitions would all have moved before the
// first report could show the effect on latency.
func (b *Balancer) startSlowly() {
	if o := &b.backOff; !o.disturbed && len(o.latency) > 0 {
		o.level, o.reason, o.adjustedMs = maxBackOffLevel, "moves start slowly while clients are producing", b.in.NowMs
	}
}

// noteStart makes sure that a report covers a move that has just started, even if the move ends immediately.
func (b *Balancer) noteStart() {
	if o := &b.backOff; !o.disturbed {
		b.schedule.sampleAtMs = b.in.NowMs + b.settings.sampleMs()
	}
	b.backOff.measuring, b.backOff.disturbed = true, true
	b.counters.MovesStarted++
}

// adjustBackOff compares a report with the baselines, or updates the baselines if no move was in progress. A controller that inherits moves takes its
// first report as the baseline.
func (b *Balancer) adjustBackOff(r *Result, moving bool) {
	o, lagging, reason := &b.backOff, 0, ""
	for _, n := range r.lagging {
		lagging += n
	}
	if o.disturbed = moving || o.measuring; !o.disturbed {
		o.level = 0
	}
	if !moving || o.latency == nil {
		o.updateBaselines(r, lagging)
	} else {
		o.lagging = min(o.lagging, lagging)
		reason = o.slowBroker(r)
	}
	// A replica that stays out of sync despite the back-off has another problem. It can keep its own move from ending, and must not hold the others forever.
	if o.isrSuffers && b.in.NowMs >= o.isrHealthyMs+b.settings.patienceMs() {
		o.lagging = lagging
	}
	if o.isrSuffers = lagging > o.lagging; o.isrSuffers {
		reason = count(lagging-o.lagging, "replica has", "replicas have") + " fallen out of sync"
	} else {
		o.isrHealthyMs = b.in.NowMs
	}
	if b.in.NowMs < o.adjustedMs+b.settings.adjustMs() {
		return
	}
	switch {
	case reason != "" && o.level < maxBackOffLevel:
		o.level, o.reason, o.adjustedMs = o.level+1, reason, b.in.NowMs
		b.counters.BackOffs++
		b.loop.Info("balancer: throttle lowered", "bytes_per_second", b.rate(), "reason", reason)
	case reason == "" && o.level > 0:
		o.level, o.adjustedMs = o.level-1, b.in.NowMs
		b.startSoon()
		b.loop.Info("balancer: throttle raised", "bytes_per_second", b.rate())
	}
}

func (o *backOff) updateBaselines(r *Result, lagging int) {
	latency := make(map[kafka.BrokerID]int64, len(r.loads))
	for id, report := range r.loads {
		if report.Latency.Requests < minRequests {
			continue
		}
		latency[id] = report.Latency.P99Micros
		if before, known := o.latency[id]; known {
			latency[id] = (latency[id] + before) / 2
		}
	}
	o.latency, o.lagging = latency, lagging
}

// slowBroker describes a broker whose latency is more than half above its baseline, or returns "". A broker that had no traffic before the moves is
// compared with the slowest broker that had.
func (o *backOff) slowBroker(r *Result) string {
	if len(o.latency) == 0 {
		return ""
	}
	slowest := slices.Max(slices.Collect(maps.Values(o.latency)))
	for _, id := range slices.Sorted(maps.Keys(r.loads)) {
		baseline, known := o.latency[id]
		if !known {
			baseline = slowest
		}
		if now := r.loads[id].Latency; now.Requests >= minRequests && now.P99Micros > baseline+max(baseline/2, minLatencyRiseMicros) {
			return fmt.Sprintf("the 99th percentile of produce latency on broker %d is %s, and was %s before the moves",
				id, time.Duration(now.P99Micros)*time.Microsecond, time.Duration(baseline)*time.Microsecond)
		}
	}
	return ""
}
