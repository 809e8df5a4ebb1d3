package broker

import (
	"github.com/prometheus/client_golang/prometheus"

	"kvorum/broker/replica/rebuild"
)

var setAsideMetrics = []metric[rebuild.SetAsideUsage]{
	counter("kvorum_set_aside_truncations_total", "Truncations whose records were set aside, by whether they are known to have been committed.",
		func(u rebuild.SetAsideUsage) int64 { return u.Made }, "committed"),
	gauge("kvorum_set_aside_copies", "Copies of truncated records on disk.", func(u rebuild.SetAsideUsage) int64 { return u.Copies }, "committed"),
	gauge("kvorum_set_aside_bytes", "Size of the copies of truncated records.", func(u rebuild.SetAsideUsage) int64 { return u.Bytes }, "committed"),
}

var blockedTruncationMetric = gaugeFamily("kvorum_truncation_blocked_replicas", "Replicas that stopped following because they cannot set records aside.")

func (c collector) setAside(out chan<- prometheus.Metric) {
	counts := c.b.replicas.TruncationGuard().Counts()
	collect(out, setAsideMetrics, counts.Committed, "true")
	collect(out, setAsideMetrics, counts.PossiblyCommitted, "false")
	blockedTruncationMetric.emit(out, counts.Blocked)
}
