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
)

// backOff slows the moves down while the cluster does worse than it did before they began.
type backOff struct {
	// level is the number of times that the rate and the moves per broker are halved. reason explains the last increase.
	level      int
	reason     string
	adjustedMs int64
	// isrSuffers is true while more replicas are out of sync than before the moves. No move starts then. isrHealthyMs is when it was last false.
	isrSuffers   bool
	isrHealthyMs int64

	// These are the baselines: each broker's 99th percentile of produce latency in microseconds, and the number of lagging replicas.
	latency map[kafka.BrokerID]int64
	lagging int
}

// rate returns the rate at which each broker may copy existing data, in bytes per second.
func (b *Balancer) rate() int64 { return b.settings.ThrottleBytesPerSecond >> b.backOff.level }

// adjustBackOff compares a report with the baselines, or updates the baselines if no move was in progress. A controller that inherits moves takes its
// first report as the baseline.
func (b *Balancer) adjustBackOff(r *Result, moving bool) {
	o, lagging, reason := &b.backOff, 0, ""
	for _, n := range r.lagging {
		lagging += n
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
		b.loop.Note(false, "balancer: lowering the throttle to %d bytes per second: %s", b.rate(), reason)
	case reason == "" && o.level > 0:
		o.level, o.adjustedMs = o.level-1, b.in.NowMs
		b.plan.startSoon(b.in.NowMs)
		b.loop.Note(false, "balancer: raising the throttle to %d bytes per second", b.rate())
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
