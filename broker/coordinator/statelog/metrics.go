package statelog

import (
	"sync/atomic"

	"kvorum/broker/coordinator/statelog/core"
)

// Metrics holds the counters of a Runtime since it started (CoordinatorRuntimeMetrics in Apache Kafka).
type Metrics struct {
	Requests       atomic.Int64 // requests processed
	Appends        atomic.Int64 // batches of decisions, including those without records
	FailedAppends  atomic.Int64
	Loads          atomic.Int64 // partitions loaded
	LoadFailures   atomic.Int64
	CommitTimeouts atomic.Int64 // responses that timed out waiting for the high watermark
}

// Metrics returns the runtime's counters.
func (r *Runtime) Metrics() *Metrics { return &r.metrics }

func (m *Metrics) count(n core.Note) {
	switch n.Kind {
	case core.LoadedAll:
		m.Loads.Add(1)
	case core.LoadFailed:
		m.LoadFailures.Add(1)
	case core.Appended:
		m.Appends.Add(1)
		m.Requests.Add(int64(n.Requests))
	case core.AppendFailed:
		m.Appends.Add(1)
		m.FailedAppends.Add(1)
	case core.CommitTimedOut:
		m.CommitTimeouts.Add(int64(n.Requests))
	}
}
