package dashboards

import (
	"math"
	"strings"
	"time"

	dto "github.com/prometheus/client_model/go"
)

// Apache Kafka's histograms report percentiles over the last few minutes. kvorum's histograms count since startup, so this file subtracts an earlier
// snapshot of the counts.

// window is the minimum age of the snapshot that is subtracted. The maximum age is twice that.
const window = 5 * time.Minute

// history holds the counts from earlier scrapes. The zero value is empty. It is not safe for concurrent use.
type history struct {
	series map[string]*snapshots // by histogram series
	totals map[string]*total     // by name of a per-topic family
}

// snapshots holds the bucket counts of one histogram at two points in time, both within twice the window.
type snapshots struct {
	older, newer []uint64
	at           time.Time // when newer was taken
}

// quantiles lists the quantiles that the JMX exporter derives from Apache Kafka's histograms.
var quantiles = []struct {
	label string
	of    float64
}{{"0.50", 0.5}, {"0.75", 0.75}, {"0.95", 0.95}, {"0.98", 0.98}, {"0.99", 0.99}, {"0.999", 0.999}}

// times converts a family of histograms in seconds to a family of percentiles in milliseconds and a family of counts.
func (r *history) times(f *dto.MetricFamily, name string) []*dto.MetricFamily {
	gauge, counter, count := dto.MetricType_GAUGE, dto.MetricType_COUNTER, name+"_count"
	values := &dto.MetricFamily{Name: &name, Help: f.Help, Type: &gauge}
	counts := &dto.MetricFamily{Name: &count, Help: f.Help, Type: &counter}
	for _, m := range f.Metric {
		h := m.GetHistogram()
		n := float64(h.GetSampleCount())
		counts.Metric = append(counts.Metric, &dto.Metric{Label: m.Label, Counter: &dto.Counter{Value: &n}})
		windowCounts := r.windowCounts(key(f, m), h, time.Now())
		for _, q := range quantiles {
			ms := 1000 * quantile(h, windowCounts, q.of)
			label := &dto.LabelPair{Name: ptr("quantile"), Value: ptr(q.label)}
			values.Metric = append(values.Metric,
				&dto.Metric{Label: append(m.Label[:len(m.Label):len(m.Label)], label), Gauge: &dto.Gauge{Value: &ms}})
		}
	}
	return []*dto.MetricFamily{values, counts}
}

func ptr(s string) *string { return &s }

func key(f *dto.MetricFamily, m *dto.Metric) string {
	var b strings.Builder
	b.WriteString(f.GetName())
	for _, l := range m.Label {
		b.WriteString("\x00" + l.GetValue())
	}
	return b.String()
}

// windowCounts returns the cumulative bucket counts for the last few minutes, followed by the total. The number of stored series is bounded by the
// number of APIs.
func (r *history) windowCounts(key string, h *dto.Histogram, now time.Time) []uint64 {
	counts := make([]uint64, 0, len(h.Bucket)+1)
	for _, b := range h.Bucket {
		counts = append(counts, b.GetCumulativeCount())
	}
	counts = append(counts, h.GetSampleCount())
	if r.series == nil {
		r.series = map[string]*snapshots{}
	}
	p := r.series[key]
	if p == nil {
		zero := make([]uint64, len(counts))
		p = &snapshots{older: zero, newer: zero, at: now}
		r.series[key] = p
	}
	if now.Sub(p.at) >= window {
		p.older, p.newer, p.at = p.newer, counts, now
	}
	windowCounts := make([]uint64, len(counts))
	for i := range counts {
		windowCounts[i] = counts[i] - p.older[i]
	}
	return windowCounts
}

// quantile returns the given quantile in seconds, interpolating linearly within a bucket. It returns 0 if there are no observations.
func quantile(h *dto.Histogram, counts []uint64, share float64) float64 {
	rank := share * float64(counts[len(counts)-1])
	if rank == 0 {
		return 0
	}
	lower, below := 0.0, uint64(0)
	for i, b := range h.Bucket {
		upper := b.GetUpperBound()
		if math.IsInf(upper, 1) {
			break
		}
		if n := counts[i]; float64(n) >= rank {
			return lower + (upper-lower)*(rank-float64(below))/float64(n-below)
		}
		lower, below = upper, counts[i]
	}
	return lower // above the highest bucket bound
}
