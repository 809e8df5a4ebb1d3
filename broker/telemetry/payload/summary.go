package payload

import "slices"

// Total combines the data points of one metric in one push, such as the points for each topic or broker. If the client also reports the metric
// without attributes, only that value counts. For example, a Java consumer reports records.consumed.total for each topic and for all topics together.
type Total struct {
	Name     string
	Kind     Kind
	Sum, Max float64
	// Count is the number of data points, and Nonzero is the number of those whose value is not 0.
	Count, Nonzero int32
}

// totaler adds up samples by name and kind.
type totaler struct {
	totals  []Total
	indexes map[totalKey]int
	// overall[i] reports whether totals[i] holds values without attributes.
	overall []bool
}

type totalKey struct {
	name string
	kind Kind
}

// add adds a sample. A breakdown is a sample of a Metric message that has attributes.
func (all *totaler) add(s sample, breakdown bool) {
	if s.value < 0 && (s.kind == Delta || s.kind == Cumulative) {
		return // A counter cannot decrease.
	}
	if all.indexes == nil {
		const typical = 128 // A Java client has about 100 metrics.
		all.indexes, all.totals, all.overall = make(map[totalKey]int, typical), make([]Total, 0, typical), make([]bool, 0, typical)
	}
	i, ok := all.indexes[totalKey{s.name, s.kind}]
	if !ok {
		i, all.indexes[totalKey{s.name, s.kind}] = len(all.totals), len(all.totals)
		all.totals, all.overall = append(all.totals, Total{}), append(all.overall, false)
	}
	if breakdown && all.overall[i] {
		return
	}
	t := &all.totals[i]
	if !ok || !breakdown && !all.overall[i] {
		*t, all.overall[i] = Total{Name: s.name, Kind: s.kind, Max: s.value}, !breakdown
	}
	t.Sum, t.Max, t.Count = t.Sum+s.value, max(t.Max, s.value), t.Count+1
	if s.value != 0 {
		t.Nonzero++
	}
}

// Summary holds the main indicators of a client's health, as the client measured them. A nil field was not reported. The values are never modified,
// so copies of a Summary may share them.
type Summary struct {
	// LatencyAvgMs and LatencyMaxMs describe request latency. A consumer's latency includes the time that its fetches wait for records.
	LatencyAvgMs, LatencyMaxMs *float64
	// ThrottleAvgMs and ThrottleMaxMs describe the delays that quotas imposed.
	ThrottleAvgMs, ThrottleMaxMs *float64
	// Errors counts records that could not be sent and failed rebalances. Retries counts records that were sent again. Both accumulate over pushes.
	Errors, Retries *float64
}

const (
	producer      = "org.apache.kafka.producer."
	consumer      = "org.apache.kafka.consumer."
	shareConsumer = "org.apache.kafka.consumer.share."
)

// The sources of each indicator. For latency and throttling, the first metric that a push contains is used, with the suffix .avg or .max.
var (
	latencyMetrics = []string{
		producer + "request.latency",                  // Java and librdkafka
		producer + "node.request.latency",             // all clients
		consumer + "fetch.manager.fetch.latency",      // Java and librdkafka
		shareConsumer + "fetch.manager.fetch.latency", // Java
		consumer + "node.request.latency",             // all clients
	}
	throttleMetrics = []string{
		producer + "produce.throttle.time", consumer + "fetch.manager.fetch.throttle.time", shareConsumer + "fetch.manager.fetch.throttle.time",
	}
	errorMetrics = []string{producer + "record.error.total", consumer + "coordinator.failed.rebalance.total"}
	retryMetrics = []string{producer + "record.retry.total"}
)

// Next returns the summary after a push with the given totals.
func (s Summary) Next(totals []Total) Summary {
	next := Summary{Errors: accumulate(s.Errors, totals, errorMetrics), Retries: accumulate(s.Retries, totals, retryMetrics)}
	next.LatencyAvgMs, next.LatencyMaxMs = timing(totals, latencyMetrics)
	next.ThrottleAvgMs, next.ThrottleMaxMs = timing(totals, throttleMetrics)
	return next
}

// timing returns the average and the maximum of the first listed metric that has a value other than 0. librdkafka reports 0 for brokers and request
// types without requests, so zeros do not count toward an average.
func timing(totals []Total, names []string) (avg, peak *float64) {
	for _, name := range names {
		a, m := findGauge(totals, name+".avg"), findGauge(totals, name+".max")
		if a == nil && m == nil {
			continue
		}
		avg, peak = nil, nil
		if a != nil {
			avg = new(a.Sum / float64(max(a.Nonzero, 1)))
		}
		if m != nil {
			peak = new(m.Max)
		}
		if a != nil && a.Nonzero > 0 || m != nil && m.Nonzero > 0 {
			break
		}
	}
	return avg, peak
}

func findGauge(totals []Total, name string) *Total {
	if i := slices.IndexFunc(totals, func(t Total) bool { return t.Kind == Gauge && t.Name == name }); i >= 0 {
		return &totals[i]
	}
	return nil
}

// accumulate returns the new sum of the named counters. A cumulative counter replaces the previous sum.
func accumulate(previous *float64, totals []Total, names []string) *float64 {
	sum, found, cumulative := 0.0, false, false
	for _, t := range totals {
		if (t.Kind == Delta || t.Kind == Cumulative) && slices.Contains(names, t.Name) {
			sum, found, cumulative = sum+t.Sum, true, cumulative || t.Kind == Cumulative
		}
	}
	if !found {
		return previous
	}
	if previous != nil && !cumulative {
		sum += *previous
	}
	return &sum
}
