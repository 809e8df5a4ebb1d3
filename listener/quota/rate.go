package quota

import (
	"math"
	"time"
)

// Window is the period over which a rate is measured, as a number of samples of equal length.
type Window struct {
	Samples int           // quota.window.num, at least 1
	Length  time.Duration // quota.window.size.seconds
}

// DefaultWindow is Kafka's default of 11 one-second samples, including the current one.
var DefaultWindow = Window{Samples: 11, Length: time.Second}

func (w Window) lengthMs() int64 { return w.Length.Milliseconds() }

// spanMs returns the time after which an event no longer affects the rate.
func (w Window) spanMs() int64 { return int64(w.Samples) * w.lengthMs() }

// rate is a sum over a window that slides one sample at a time, computed like Rate and SampledStat in Apache Kafka. The zero value has no events.
type rate struct {
	// simple makes the window start at the first event (SimpleRate). A client that sends at full speed then exceeds the bound after one sample instead
	// of after the whole window.
	simple  bool
	samples []sample // at most Window.Samples+1, because the oldest still overlaps the window
	current int
}

type sample struct {
	startMs, lastMs int64
	sum             float64
}

// record adds value. Consecutive calls may have the same time, and a time that goes backward is treated as unchanged.
func (r *rate) record(w Window, value float64, nowMs int64) {
	if len(r.samples) == 0 {
		r.samples = append(r.samples, sample{startMs: nowMs, lastMs: nowMs})
	}
	if s := &r.samples[r.current]; nowMs-s.startMs >= w.lengthMs() {
		r.advance(w, nowMs)
	}
	s := &r.samples[r.current]
	s.sum += value
	s.lastMs = max(nowMs, s.lastMs)
}

// advance starts a new sample. If the ring is full, it replaces the oldest.
func (r *rate) advance(w Window, nowMs int64) {
	r.current = (r.current + 1) % (w.Samples + 1)
	fresh := sample{startMs: nowMs, lastMs: nowMs}
	if r.current >= len(r.samples) {
		r.samples = append(r.samples, fresh)
		return
	}
	r.samples[r.current] = fresh
}

// measure returns the rate per second and the window in milliseconds over which it was measured. The window covers at least Samples-1 samples, even
// if fewer exist, so that a client's first events do not look like a burst. If simple is set, it covers at least one sample.
func (r *rate) measure(w Window, nowMs int64) (perSecond float64, windowMs int64) {
	if len(r.samples) == 0 {
		r.samples = append(r.samples, sample{startMs: nowMs, lastMs: nowMs})
	}
	sum, oldest := 0.0, int64(math.MaxInt64)
	for i := range r.samples {
		s := &r.samples[i]
		if nowMs-s.lastMs >= w.spanMs() {
			*s = sample{startMs: nowMs, lastMs: nowMs}
		}
		sum += s.sum
		oldest = min(oldest, s.startMs)
	}
	windowMs = max(nowMs-oldest, 0)
	if r.simple {
		windowMs = max(windowMs, w.lengthMs())
	} else if full, minFull := windowMs/w.lengthMs(), int64(w.Samples-1); full < minFull {
		windowMs += (minFull - full) * w.lengthMs()
	}
	windowMs = max(windowMs, 1)
	return sum * 1000 / float64(windowMs), windowMs
}

// throttle returns the time until the rate is within bound again, or 0 if it already is (QuotaUtils.throttleTime).
func (r *rate) throttle(w Window, bound float64, nowMs int64) time.Duration {
	perSecond, windowMs := r.measure(w, nowMs)
	if perSecond <= bound {
		return 0
	}
	return milliseconds((perSecond - bound) / bound * float64(windowMs))
}

// idle reports whether all samples have expired at nowMs.
func (r *rate) idle(w Window, nowMs int64) bool {
	for i := range r.samples {
		if nowMs-r.samples[i].lastMs < w.spanMs() {
			return false
		}
	}
	return true
}

// milliseconds rounds ms to a duration that fits in the throttle time field of a response.
func milliseconds(ms float64) time.Duration {
	if !(ms < math.MaxInt32) { // infinite if the bound is 0
		return math.MaxInt32 * time.Millisecond
	}
	return time.Duration(math.Floor(ms+0.5)) * time.Millisecond
}

// bucket is a token bucket for bursty usage (TokenBucket in Apache Kafka, KIP-599). It refills at bound tokens per second, up to the amount for a
// whole window, and its balance can go negative. The zero value is full.
type bucket struct {
	tokens    float64
	updatedMs int64
}

// refill adds the tokens accrued up to nowMs and returns the balance.
func (b *bucket) refill(w Window, bound float64, nowMs int64) float64 {
	bound = min(bound, math.MaxFloat64) // An infinite rate times an interval of 0 would make the balance NaN forever.
	burst := bound * float64(w.Samples) * w.Length.Seconds()
	b.tokens = min(burst, b.tokens+bound*float64(max(nowMs-b.updatedMs, 0))/1000)
	b.updatedMs = max(nowMs, b.updatedMs)
	return b.tokens
}

// spend subtracts tokens, even if the balance goes negative.
func (b *bucket) spend(w Window, bound, tokens float64, nowMs int64) {
	b.refill(w, bound, nowMs)
	b.tokens = min(b.tokens-tokens, bound*float64(w.Samples)*w.Length.Seconds())
}

// throttle returns the time until the balance is no longer negative.
func (b *bucket) throttle(w Window, bound float64, nowMs int64) time.Duration {
	if b.refill(w, bound, nowMs) >= 0 {
		return 0
	}
	return milliseconds(-b.tokens / bound * 1000)
}
