package auditfile

import "github.com/prometheus/client_golang/prometheus"

// metrics describes the metrics of either the audit file or the audit topic.
type metrics struct {
	written, dropped, failing *prometheus.Desc
	failureReason             string // reason label for events that are dropped while writes fail
}

var (
	fileMetrics  = newMetrics("", "file", "disk")
	topicMetrics = newMetrics("topic_", "topic", "cluster")
)

func newMetrics(infix, to, failureReason string) *metrics {
	return &metrics{
		written: prometheus.NewDesc("kvorum_audit_"+infix+"events_total", "Audit events for the "+to+", counting each of the identical events in an aggregate.", nil,
			nil),
		dropped: prometheus.NewDesc("kvorum_audit_"+infix+"events_left_out_total",
			"Audit events omitted from the "+to+" because there were too many distinct events at a time (flood), or too many while it could not be written ("+
				failureReason+").", []string{"reason"}, nil),
		failing:       prometheus.NewDesc("kvorum_audit_"+to+"_failing", "1 if the audit "+to+" cannot be written, otherwise 0.", nil, nil),
		failureReason: failureReason,
	}
}

// Describe implements prometheus.Collector.
func (t *Trail) Describe(out chan<- *prometheus.Desc) {
	if t == nil {
		return
	}
	for _, d := range []*prometheus.Desc{t.metrics.written, t.metrics.dropped, t.metrics.failing} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (t *Trail) Collect(out chan<- prometheus.Metric) {
	if t == nil {
		return
	}
	failing := 0.0
	if t.failure.Load() != nil {
		failing = 1
	}
	out <- prometheus.MustNewConstMetric(t.metrics.written, prometheus.CounterValue, float64(t.written.Load()))
	out <- prometheus.MustNewConstMetric(t.metrics.dropped, prometheus.CounterValue, float64(t.flood.Load()), "flood")
	out <- prometheus.MustNewConstMetric(t.metrics.dropped, prometheus.CounterValue, float64(t.lost.Load()), t.metrics.failureReason)
	out <- prometheus.MustNewConstMetric(t.metrics.failing, prometheus.GaugeValue, failing)
}
