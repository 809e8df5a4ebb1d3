// Package latencies provides a histogram of request latencies with logarithmic buckets.
//
//kvorum:pure
package latencies

import (
	"math/bits"
	"time"
)

const (
	// Each power of two is divided into subBuckets buckets, so a bucket's upper bound is at most an eighth above its values.
	subBucketBits = 3
	subBuckets    = 1 << subBucketBits
	// Latencies are capped below 2^maxBits microseconds, which is over four minutes.
	maxBits = 28
	// Buckets is the number of buckets.
	Buckets = (maxBits - subBucketBits + 1) * subBuckets
)

// Histogram holds the number of requests in each bucket.
type Histogram [Buckets]int64

// Bucket returns the index of the bucket that counts a latency.
func Bucket(d time.Duration) int {
	micros := uint64(min(max(d.Microseconds(), 0), 1<<maxBits-1))
	shift := max(bits.Len64(micros)-subBucketBits-1, 0)
	return shift*subBuckets + int(micros>>shift)
}

// upperBound returns the largest latency of a bucket.
func upperBound(bucket int) time.Duration {
	shift := max(bucket/subBuckets-1, 0)
	return time.Duration(int64(bucket-shift*subBuckets+1)<<shift-1) * time.Microsecond
}

// Since returns the requests that have been counted since h had the value earlier.
func (h *Histogram) Since(earlier *Histogram) (added Histogram) {
	for i, n := range h {
		added[i] = n - earlier[i]
	}
	return added
}

// Requests returns the number of requests.
func (h *Histogram) Requests() int64 { return sum(h[:]) }

// Percentile returns an upper bound for the pth percentile, or 0 if there are no requests.
func (h *Histogram) Percentile(p int64) time.Duration {
	bucket := 0
	for rank := (h.Requests()*p + 99) / 100; rank > h[bucket]; bucket++ {
		rank -= h[bucket]
	}
	return upperBound(bucket)
}

func sum(counts []int64) (total int64) {
	for _, n := range counts {
		total += n
	}
	return total
}
