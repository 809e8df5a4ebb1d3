package broker

import (
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"kvorum/broker/telemetry"
	"kvorum/broker/telemetry/core"
	"kvorum/broker/telemetry/otlp"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
)

// openTelemetry creates the service that receives the metrics of clients.
func (b *Broker) openTelemetry() (err error) {
	b.telemetry, err = telemetry.New(telemetry.Config{
		Telemetry: b.cfg.Node.Broker.Telemetry, Broker: kafka.BrokerID(b.cfg.Node.ID), ClusterID: b.cfg.ClusterID, Clock: clock.System,
		Logger: b.logger.With("component", "telemetry"),
	})
	return err
}

// kafka.server:type=client-metrics, and metrics specific to kvorum.
var (
	telemetryMetrics = []metric[*telemetry.Snapshot]{
		gauge("kafka_client_metrics_instance_count", "Client instances that have recently sent a telemetry request to this broker.",
			func(s *telemetry.Snapshot) int { return s.Store.Instances }),
		gauge("kvorum_telemetry_store_bytes", "Memory that is charged to the retained client instances and their pushes. The limit is 128 MiB.",
			func(s *telemetry.Snapshot) int { return s.Store.Bytes }),
		counter("kvorum_telemetry_evictions_total", "Client instances that were removed because the store was full.",
			func(s *telemetry.Snapshot) int64 { return s.Store.Evictions }),
		counter("kvorum_telemetry_pushed_bytes_total", "Bytes in accepted pushes, before decompression.",
			func(s *telemetry.Snapshot) int64 { return s.PushedBytes }),
		gauge("kvorum_telemetry_aggregates", "Aggregates of client metrics, including overflow aggregates.",
			func(s *telemetry.Snapshot) int { return s.Store.Series }),
		counter("kvorum_telemetry_overflowed_metrics_total", "Pushed metrics that were added to an overflow aggregate.",
			func(s *telemetry.Snapshot) int64 { return s.Store.Overflowed }),
		counter("kvorum_telemetry_dropped_metrics_total", "Pushed metrics that were not added to any aggregate.",
			func(s *telemetry.Snapshot) int64 { return s.Store.Dropped }),
	}
	subscriptionRequestMetric = counterFamily("kvorum_telemetry_subscription_requests_total",
		"GetTelemetrySubscriptions requests, by error code.", "error")
	pushMetric       = counterFamily("kvorum_telemetry_pushes_total", "PushTelemetry requests, by error code.", "error")
	forwarderMetrics = []metric[*otlp.Stats]{
		counter("kvorum_telemetry_otlp_forwarded_pushes_total", "Pushes that the OTLP receiver accepted.", func(s *otlp.Stats) int64 { return s.Forwarded }),
		counter("kvorum_telemetry_otlp_failed_requests_total", "Failed requests to the OTLP receiver, including those that were retried.",
			func(s *otlp.Stats) int64 { return s.FailedRequests }),
		counter("kvorum_telemetry_otlp_rejected_points_total", "Data points that the OTLP receiver rejected in otherwise successful requests.",
			func(s *otlp.Stats) int64 { return s.RejectedPoints }),
		gauge("kvorum_telemetry_otlp_queue_bytes", "Size of the pushes that are waiting to be forwarded. The limit is 32 MiB.",
			func(s *otlp.Stats) int { return s.QueueBytes }),
	}
	forwarderDropMetric = counterFamily("kvorum_telemetry_otlp_dropped_pushes_total", "Pushes that were not forwarded, by reason.", "reason")
)

// The aggregates of the metrics that clients push. The name of a client's metric is a label, so a client cannot create or imitate a metric family.
var (
	aggregateLabels      = []string{"client_id", "client_software_name", "metric", "principal"} // sorted, as in a scrape
	clientCounterMetrics = []metric[*core.Series]{{
		family: counterFamily("kvorum_client_counter_total", "Total increase of a counter that clients push.", aggregateLabels...),
		read:   func(s *core.Series) float64 { return s.Sum },
	}}
	clientGaugeMetrics = []metric[*core.Series]{
		gauge("kvorum_client_gauge_summed", "Sum of the latest data points of a gauge that clients push.",
			func(s *core.Series) float64 { return s.Sum }, aggregateLabels...),
		gauge("kvorum_client_gauge_max", "Maximum of the latest data points of a gauge that clients push.",
			func(s *core.Series) float64 { return s.Max }, aggregateLabels...),
		gauge("kvorum_client_gauge_points", "Number of data points in kvorum_client_gauge_summed.",
			func(s *core.Series) int64 { return s.Count }, aggregateLabels...),
	}
)

// aggregateSample is one value of an aggregate. A scrape can have 18,000 of them, so the samples of an aggregate share their labels, which
// prometheus.NewConstMetric would allocate and validate for each sample.
type aggregateSample struct {
	family *metric[*core.Series]
	labels []*dto.LabelPair
	value  float64
}

// Desc implements prometheus.Metric.
func (s *aggregateSample) Desc() *prometheus.Desc { return s.family.desc }

// Write implements prometheus.Metric.
func (s *aggregateSample) Write(out *dto.Metric) error {
	if out.Label = s.labels; s.family.kind == prometheus.CounterValue {
		out.Counter = &dto.Counter{Value: &s.value}
	} else {
		out.Gauge = &dto.Gauge{Value: &s.value}
	}
	return nil
}

// collectAggregate emits the samples of an aggregate. Its labels are already printable.
func collectAggregate(out chan<- prometheus.Metric, s *core.Series) {
	labels := make([]*dto.LabelPair, len(aggregateLabels))
	for i, value := range []*string{&s.ClientID, &s.SoftwareName, &s.Metric, &s.Principal} {
		labels[i] = &dto.LabelPair{Name: &aggregateLabels[i], Value: value}
	}
	families := clientGaugeMetrics
	if s.Counter {
		families = clientCounterMetrics
	}
	for i := range families {
		out <- &aggregateSample{&families[i], labels, families[i].read(s)}
	}
}

func (c collector) telemetry(out chan<- prometheus.Metric) {
	if c.b.telemetry == nil {
		return
	}
	snapshot := c.b.telemetry.Snapshot()
	collect(out, telemetryMetrics, &snapshot)
	for code, n := range snapshot.Gets {
		subscriptionRequestMetric.emit(out, n, code.String())
	}
	for code, n := range snapshot.Pushes {
		pushMetric.emit(out, n, code.String())
	}
	if stats := snapshot.Forwarder; stats != nil {
		collect(out, forwarderMetrics, stats)
		forwarderDropMetric.emit(out, stats.QueueFull, "queue_full")
		forwarderDropMetric.emit(out, stats.Failed, "request_failed")
	}
	for i := range snapshot.Series {
		collectAggregate(out, &snapshot.Series[i])
	}
}
