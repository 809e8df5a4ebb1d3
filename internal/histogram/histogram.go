// Package histogram provides a latency histogram for Prometheus.
package histogram

import (
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

const (
	// firstBound is the upper bound of the first bucket. Operators have no need to distinguish shorter durations.
	firstBound = 64 * time.Microsecond
	// bounds is the number of buckets below +Inf. Each bound is twice the previous one, and the last is 67 s.
	bounds = 21
)

// Times is a histogram of durations. An observation costs two atomic additions and finds its bucket without a search. The zero value is an empty
// histogram. It is safe for concurrent use.
type Times struct {
	buckets [bounds + 1]atomic.Uint64
	sumNs   atomic.Int64
}

// Observe records a duration. A negative duration, which a clock jump can cause, counts as zero.
func (h *Times) Observe(d time.Duration) {
	d = max(d, 0)
	i := bits.Len64(uint64(d / firstBound))
	h.buckets[min(i, bounds)].Add(1)
	h.sumNs.Add(int64(d))
}

// Metric returns the histogram as a Prometheus metric, in seconds.
func (h *Times) Metric(d *prometheus.Desc, labels ...string) prometheus.Metric {
	cumulative := make(map[float64]uint64, bounds)
	sum := time.Duration(h.sumNs.Load()).Seconds()
	var n uint64
	for i := range bounds {
		n += h.buckets[i].Load()
		cumulative[(firstBound << i).Seconds()] = n
	}
	n += h.buckets[bounds].Load()
	return prometheus.MustNewConstHistogram(d, n, sum, cumulative, labels...)
}
