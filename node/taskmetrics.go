package node

import (
	"github.com/prometheus/client_golang/prometheus"

	"kvorum/internal/periodic"
	"kvorum/quorum"
)

var descTaskCompletions = prometheus.NewDesc(periodic.Metric, "Number of successful completions of a background task.", []string{"task"}, nil)

// taskCollector exports the completions of background tasks. controller is nil on a node that is only a broker.
type taskCollector struct{ controller *quorum.Controller }

// Describe implements prometheus.Collector.
func (taskCollector) Describe(out chan<- *prometheus.Desc) { out <- descTaskCompletions }

// Collect implements prometheus.Collector.
func (c taskCollector) Collect(out chan<- prometheus.Metric) {
	var inCore [periodic.Tasks]int64
	if c.controller != nil {
		stats := c.controller.State().Stats
		inCore[periodic.TokenExpiry], inCore[periodic.LeaderRebalance] = stats.TokenExpiries, stats.LeaderRebalances
	}
	for task := range periodic.Tasks {
		out <- prometheus.MustNewConstMetric(descTaskCompletions, prometheus.CounterValue, float64(task.Completions()+inCore[task]), task.String())
	}
}
