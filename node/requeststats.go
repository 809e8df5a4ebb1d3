package node

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// RequestStats holds the node's request statistics since startup.
type RequestStats struct {
	Requests uint64
	// Writes is the cumulative latency histogram of Produce requests, keyed by upper bound in seconds. The +Inf entry is the total count.
	Writes map[float64]uint64
}

// requestStats reads the request statistics from the listeners' meter, which also feeds /metrics.
func requestStats(meter prometheus.Collector) (s RequestStats) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(meter)
	families, _ := registry.Gather() // metrics that fail here are also missing from /metrics
	for _, f := range families {
		if f.GetName() != "kafka_request_total_time_seconds" {
			continue
		}
		for _, m := range f.GetMetric() {
			s.Requests += m.GetHistogram().GetSampleCount()
			if isForRequest(m, "Produce") {
				s.Writes = map[float64]uint64{math.Inf(1): m.GetHistogram().GetSampleCount()}
				for _, b := range m.GetHistogram().GetBucket() {
					s.Writes[b.GetUpperBound()] = b.GetCumulativeCount()
				}
			}
		}
	}
	return s
}

// isForRequest reports whether m is the series for the given request type.
func isForRequest(m *dto.Metric, request string) bool {
	return len(m.GetLabel()) == 1 && m.GetLabel()[0].GetValue() == request
}
