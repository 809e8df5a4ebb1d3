package dashboards

import (
	"slices"

	dto "github.com/prometheus/client_model/go"
)

// total is the sum of a counter over all topics, including deleted ones. Prometheus would treat a decrease as a counter reset, and the rate would
// spike.
type total struct {
	sum  float64
	last map[string]float64 // value at the previous scrape, by topic
}

// add updates the sum from the current per-topic values and returns it.
func (t *total) add(topics []*dto.Metric) float64 {
	now := make(map[string]float64, len(topics))
	for _, m := range topics {
		topic, value := m.Label[0].GetValue(), m.GetCounter().GetValue()
		before := t.last[topic]
		if value < before {
			before = 0 // the topic was re-created
		}
		t.sum += value - before
		now[topic] = value
	}
	t.last = now
	return t.sum
}

// withTotal appends the sum over all topics, which Apache Kafka exports as an MBean without a topic.
func (r *history) withTotal(f *dto.MetricFamily) []*dto.Metric {
	name, topics := f.GetName(), slices.Clip(f.Metric)
	for _, m := range topics {
		if len(m.Label) == 0 {
			return topics // not a per-topic metric
		}
	}
	if f.GetType() == dto.MetricType_GAUGE {
		var sum float64
		for _, m := range topics {
			sum += m.GetGauge().GetValue()
		}
		return append(topics, &dto.Metric{Gauge: &dto.Gauge{Value: &sum}})
	}
	if r.totals == nil {
		r.totals = map[string]*total{}
	}
	if r.totals[name] == nil {
		r.totals[name] = &total{}
	}
	sum := r.totals[name].add(topics)
	return append(topics, &dto.Metric{Counter: &dto.Counter{Value: &sum}})
}
