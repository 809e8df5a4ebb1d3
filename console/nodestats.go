package console

import (
	"maps"
	"math"
	"slices"
	"time"
)

// Served holds the request statistics of the node that hosts the console, since the node started.
type Served struct {
	Requests uint64
	// Writes is a cumulative histogram of Produce latency, keyed by upper bound in seconds. The +Inf bucket counts all requests.
	Writes map[float64]uint64
}

// nodeSample is the node's activity since the previous sample.
type nodeSample struct {
	Requests float64 `json:"requests_per_second"`
	// WriteMs is the p99 Produce latency, rounded up to a bucket bound of Served. It is 0 if there were no Produce requests.
	WriteMs float64 `json:"write_p99_ms"`
}

// writeQuantile is the quantile that WriteMs reports.
const writeQuantile = 0.99

// since returns the activity between before and s.
func (s *Served) since(before *Served, took time.Duration) *nodeSample {
	m := &nodeSample{Requests: float64(s.Requests-min(s.Requests, before.Requests)) / took.Seconds()}
	all := s.Writes[math.Inf(1)] - before.Writes[math.Inf(1)]
	if all == 0 {
		return m
	}
	for _, bound := range slices.Sorted(maps.Keys(s.Writes)) {
		if !math.IsInf(bound, 1) { // Latencies above all finite bounds count as the largest finite bound.
			m.WriteMs = 1000 * bound
		}
		if float64(s.Writes[bound]-before.Writes[bound]) >= writeQuantile*float64(all) {
			break
		}
	}
	return m
}
