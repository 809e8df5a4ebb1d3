package node_test

import (
	"maps"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"kvorum/node/dashboards"
)

// window is the value that package dashboards must use.
const window = 5 * time.Minute

func gathered(t *testing.T, g prometheus.Gatherer) map[string]*dto.MetricFamily {
	t.Helper()
	families, err := g.Gather()
	if err != nil {
		t.Fatal(err)
	}
	byName := map[string]*dto.MetricFamily{}
	for _, f := range families {
		if byName[f.GetName()] != nil {
			t.Errorf("duplicate family %s", f.GetName())
		}
		byName[f.GetName()] = f
	}
	return byName
}

// A meter is exported under both aliases, with an all-topics series like Apache Kafka's MBean without a topic.
func TestTopicMetersHaveBothNames(t *testing.T) {
	r := prometheus.NewRegistry()
	in := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "kafka_broker_topic_messages_in_total"}, []string{"topic"})
	r.MustRegister(in)
	in.WithLabelValues("a").Add(3)
	in.WithLabelValues("b").Add(4)
	g := dashboards.Gatherer(r)
	all := gathered(t, g)
	for _, name := range []string{"kafka_server_brokertopicmetrics_messagesin_total", "kafka_server_brokertopicmetrics_messagesinpersec"} {
		f := all[name]
		if f == nil || len(f.Metric) != 3 || f.Metric[2].GetCounter().GetValue() != 7 || len(f.Metric[2].Label) != 0 {
			t.Errorf("%s: %v", name, f)
		}
	}
	if len(all["kafka_broker_topic_messages_in_total"].Metric) != 2 {
		t.Error("the original metric was modified")
	}
	in.DeleteLabelValues("b")
	in.WithLabelValues("a").Add(1)
	f := gathered(t, g)["kafka_server_brokertopicmetrics_messagesin_total"]
	if len(f.Metric) != 2 || f.Metric[1].GetCounter().GetValue() != 8 {
		t.Errorf("wrong total after a topic was deleted: %v", f)
	}
	in.WithLabelValues("b").Add(2)
	f = gathered(t, g)["kafka_server_brokertopicmetrics_messagesin_total"]
	if len(f.Metric) != 3 || f.Metric[2].GetCounter().GetValue() != 10 {
		t.Errorf("wrong total after a topic was re-created: %v", f)
	}
}

// The total of a gauge is a gauge, which the text format requires, and it decreases with the topics' values.
func TestTopicGaugesHaveATotal(t *testing.T) {
	r := prometheus.NewRegistry()
	lag := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "kafka_broker_topic_remote_copy_lag_bytes"}, []string{"topic"})
	r.MustRegister(lag)
	lag.WithLabelValues("a").Set(3)
	g := dashboards.Gatherer(r)
	for _, b := range []float64{4, 1} {
		lag.WithLabelValues("b").Set(b)
		f := gathered(t, g)["kafka_server_brokertopicmetrics_remotecopylagbytes"]
		if len(f.Metric) != 3 || f.Metric[2].GetGauge().GetValue() != 3+b {
			t.Errorf("want a total of %v: %v", 3+b, f)
		}
	}
}

// Percentiles cover the last few minutes, not the time since startup.
func TestTimesAreRecent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := prometheus.NewRegistry()
		times := prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "kafka_request_total_time_seconds",
			Buckets: []float64{0.001, 0.01, 0.1}}, []string{"request"})
		r.MustRegister(times)
		g := dashboards.Gatherer(r)
		p99 := func() float64 {
			f := gathered(t, g)["kafka_network_requestmetrics_totaltimems"]
			for _, m := range f.Metric {
				if m.Label[1].GetName() == "quantile" && m.Label[1].GetValue() == "0.99" && m.Label[0].GetValue() == "Fetch" {
					return m.GetGauge().GetValue()
				}
			}
			t.Fatal(f)
			return 0
		}
		for range 100 {
			times.WithLabelValues("Fetch").Observe(0.05)
		}
		if ms := p99(); math.Abs(ms-99.1) > 0.01 {
			t.Errorf("slow requests: got p99 %v ms, want 99.1", ms)
		}
		for range 3 {
			time.Sleep(window)
			times.WithLabelValues("Fetch").Observe(0.0005)
			p99()
		}
		if ms := p99(); ms > 1 {
			t.Errorf("15 minutes later: got p99 %v ms, want at most 1", ms)
		}
		times.WithLabelValues("Fetch").Observe(7)
		if ms := p99(); ms != 100 {
			t.Errorf("above the highest bucket: got p99 %v ms, want 100", ms)
		}
	})
}

// TestShareGroups checks the aliases of the share group MBeans, which include every metric type.
func TestShareGroups(t *testing.T) {
	r := prometheus.NewRegistry()
	for _, name := range []string{"kafka_share_group_record_acknowledgements_total", "kafka_share_coordinator_write_total"} {
		r.MustRegister(prometheus.NewCounter(prometheus.CounterOpts{Name: name}))
	}
	r.MustRegister(
		prometheus.NewGauge(prometheus.GaugeOpts{Name: "kafka_share_partition_in_flight_message_count"}),
		prometheus.NewHistogram(prometheus.HistogramOpts{Name: "kafka_share_group_partition_load_time_seconds"}),
		prometheus.NewHistogram(prometheus.HistogramOpts{Name: "kafka_share_coordinator_write_latency_seconds"}),
		prometheus.NewSummary(prometheus.SummaryOpts{Name: "kafka_share_group_topic_partitions_acquire_time_seconds"}),
	)
	all := gathered(t, dashboards.Gatherer(r))
	for _, name := range []string{
		"kafka_server_sharegroupmetrics_recordacknowledgementspersec", "kafka_server_sharegroupmetrics_partitionloadtimems",
		"kafka_server_sharepartitionmetrics_inflightmessagecount", "kafka_server_share_coordinator_metrics_write_total",
	} {
		if all[name] == nil {
			t.Errorf("missing family %s", name)
		}
	}
	if len(all) != 6+2+2+1+1 { // a meter has two aliases, and a histogram adds a count
		t.Errorf("got %d families: %v", len(all), slices.Sorted(maps.Keys(all)))
	}
}
