package loadmeter

import (
	"math/bits"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/protocol/load"
)

const (
	// Each power of two is divided into subBuckets buckets, so a bucket's upper bound is at most an eighth above its values.
	subBucketBits = 3
	subBuckets    = 1 << subBucketBits
	// Latencies are capped below 2^maxBits microseconds, which is over four minutes.
	maxBits = 28
	buckets = (maxBits - subBucketBits + 1) * subBuckets
	// minWindowMs is the shortest period that a summary covers, so that frequent reads still have enough requests for a 99th percentile.
	minWindowMs = 5000
	// checkpointGapMs is the shortest time between two checkpoints, which limits their number.
	checkpointGapMs = 1000
)

// Latency is a histogram of request latencies. The zero value is ready for use, and measures from time 0. It is safe for concurrent use.
type Latency struct {
	counts [buckets]atomic.Int64

	mu sync.Mutex
	// base is the start of the window, and later holds the checkpoints that are too recent for that, oldest first.
	base  checkpoint
	later []checkpoint
}

// checkpoint is a copy of the counts at one time.
type checkpoint struct {
	atMs   int64
	counts [buckets]int64
}

// Observe counts one request. It neither locks nor allocates.
func (l *Latency) Observe(d time.Duration) {
	micros := uint64(min(max(d.Microseconds(), 0), 1<<maxBits-1))
	shift := max(bits.Len64(micros)-subBucketBits-1, 0)
	l.counts[shift*subBuckets+int(micros>>shift)].Add(1)
}

// upperBound returns the largest latency of a bucket, in microseconds.
func upperBound(bucket int) int64 {
	shift := max(bucket/subBuckets-1, 0)
	return int64(bucket-shift*subBuckets+1)<<shift - 1
}

// Read summarizes the requests since the latest earlier Read that is at least minWindowMs old.
func (l *Latency) Read(nowMs int64) load.Latency {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.later) > 0 && nowMs-l.later[0].atMs >= minWindowMs {
		l.base, l.later = l.later[0], l.later[1:]
	}
	now, summary := checkpoint{atMs: nowMs}, load.Latency{WindowMs: nowMs - l.base.atMs}
	for i := range l.counts {
		now.counts[i] = l.counts[i].Load()
		summary.Requests += now.counts[i] - l.base.counts[i]
	}
	if len(l.later) == 0 || nowMs-l.later[len(l.later)-1].atMs >= checkpointGapMs {
		l.later = append(l.later, now)
	}
	percentile := func(p int64) int64 {
		rank, bucket := (summary.Requests*p+99)/100, -1
		for rank > 0 {
			bucket++
			rank -= now.counts[bucket] - l.base.counts[bucket]
		}
		return upperBound(bucket)
	}
	if summary.Requests > 0 {
		summary.P50Micros, summary.P99Micros = percentile(50), percentile(99)
	}
	return summary
}
