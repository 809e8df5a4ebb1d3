package payload

import (
	"cmp"
	"encoding/hex"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	metricspb "go.opentelemetry.io/proto/slim/otlp/metrics/v1"

	"kvorum/internal/printable"
)

// Kind specifies how the value of a data point relates to the values in earlier pushes.
type Kind int8

// The kinds of data points.
const (
	// Gauge is a current value.
	Gauge Kind = iota
	// Delta is the increase of a counter since the previous push.
	Delta
	// Cumulative is the value of a counter since the client started.
	Cumulative
	// Change is the increase or decrease, since the previous push, of a value that is not a counter.
	Change
)

// String returns gauge, delta or cumulative. A Change is also a delta.
func (k Kind) String() string { return [...]string{"gauge", "delta", "cumulative", "delta"}[k] }

const (
	// maxTextBytes limits the length of a text from a client. It is enough for a topic name.
	maxTextBytes = 256
	// maxMagnitude excludes values whose sums could overflow to infinity.
	maxMagnitude = 1e100
)

// Truncate returns a text of at most 256 bytes, and does not split a character. A truncated text ends in "..." and does not retain the original.
func Truncate(text string) string {
	if len(text) <= maxTextBytes {
		return text
	}
	end := maxTextBytes - len("...")
	for end > maxTextBytes-len("...")-utf8.UTFMax && !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end] + "..."
}

// sample is one number in a payload.
type sample struct {
	name, unit string
	kind       Kind
	attributes []*commonpb.KeyValue
	value      float64
}

// eachSample calls emit for each number in a payload.
func eachSample(data *metricspb.MetricsData, emit func(sample)) {
	for _, resource := range data.GetResourceMetrics() {
		for _, scope := range resource.GetScopeMetrics() {
			for _, m := range scope.GetMetrics() {
				emitMetric(m, emit)
			}
		}
	}
}

// emitMetric calls use for each number in a metric. A histogram or a summary has the numbers NAME.count and NAME.sum. Values that are not finite
// are skipped: Java clients report NaN for an average without observations.
func emitMetric(m *metricspb.Metric, use func(sample)) {
	emit := func(s sample) {
		if s.name != "" && math.Abs(s.value) <= maxMagnitude {
			use(s)
		}
	}
	emitNumbers(m, Gauge, m.GetGauge().GetDataPoints(), emit)
	emitNumbers(m, sumKind(m.GetSum().GetAggregationTemporality(), m.GetSum().GetIsMonotonic()), m.GetSum().GetDataPoints(), emit)
	emitDistributions(m, sumKind(m.GetHistogram().GetAggregationTemporality(), true), m.GetHistogram().GetDataPoints(), emit)
	exponential := m.GetExponentialHistogram()
	emitDistributions(m, sumKind(exponential.GetAggregationTemporality(), true), exponential.GetDataPoints(), emit)
	emitDistributions(m, Cumulative, m.GetSummary().GetDataPoints(), emit)
}

func sumKind(temporality metricspb.AggregationTemporality, monotonic bool) Kind {
	switch delta := temporality == metricspb.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA; {
	case delta && monotonic:
		return Delta
	case delta:
		return Change
	case monotonic:
		return Cumulative
	}
	return Gauge
}

func emitNumbers(m *metricspb.Metric, kind Kind, points []*metricspb.NumberDataPoint, emit func(sample)) {
	for _, p := range points {
		if p.GetValue() != nil {
			// Only one of the two values is set.
			emit(sample{m.GetName(), m.GetUnit(), kind, p.GetAttributes(), p.GetAsDouble() + float64(p.GetAsInt())})
		}
	}
}

// distribution is a data point of a histogram or a summary.
type distribution interface {
	GetAttributes() []*commonpb.KeyValue
	GetCount() uint64
	GetSum() float64
}

func emitDistributions[P distribution](m *metricspb.Metric, kind Kind, points []P, emit func(sample)) {
	if len(points) == 0 {
		return
	}
	count, sum := m.GetName()+".count", m.GetName()+".sum"
	for _, p := range points {
		emit(sample{count, "", kind, p.GetAttributes(), float64(p.GetCount())})
		emit(sample{sum, m.GetUnit(), kind, p.GetAttributes(), p.GetSum()})
	}
}

// Metrics is the content of one push, for display. All values are finite, and all texts are truncated and printable.
type Metrics struct {
	// Resource holds the attributes that the client reported about itself, such as group_id.
	Resource map[string]string
	// Points is sorted by name. Points with the same name are in the client's order.
	Points []Point
	// Bytes is the size of the push after decompression, which indicates the cost of decoding it. Flatten does not set it.
	Bytes int
}

// Point is one data point.
type Point struct {
	Name, Unit string
	Kind       Kind
	Attributes map[string]string
	Value      float64
}

// Flatten converts a decoded payload for display.
func Flatten(data *metricspb.MetricsData) Metrics {
	m := Metrics{Resource: attributeTexts(ResourceAttributes(data))}
	eachSample(data, func(s sample) {
		m.Points = append(m.Points, Point{printable.Escape(s.name), display(s.unit), s.kind, attributeTexts(s.attributes), s.value})
	})
	slices.SortStableFunc(m.Points, func(a, b Point) int { return cmp.Compare(a.Name, b.Name) })
	return m
}

// ResourceAttributes returns the first 32 distinct resource attributes. A push describes one client, but Java clients repeat the resource for
// every metric.
func ResourceAttributes(data *metricspb.MetricsData) []*commonpb.KeyValue {
	var merged []*commonpb.KeyValue
	for _, resource := range data.GetResourceMetrics() {
		for _, a := range resource.GetResource().GetAttributes() {
			if len(merged) < maxAttributes && !slices.ContainsFunc(merged, func(b *commonpb.KeyValue) bool { return a.GetKey() == b.GetKey() }) {
				merged = append(merged, a)
			}
		}
	}
	return merged
}

func display(text string) string { return printable.Escape(Truncate(text)) }

func attributeTexts(attributes []*commonpb.KeyValue) map[string]string {
	if len(attributes) == 0 {
		return nil
	}
	texts := make(map[string]string, len(attributes))
	for _, a := range attributes {
		texts[display(a.GetKey())] = display(valueText(a.GetValue()))
	}
	return texts
}

func valueText(value *commonpb.AnyValue) string {
	var elements []string
	switch v := value.GetValue().(type) {
	case *commonpb.AnyValue_StringValue:
		return v.StringValue
	case *commonpb.AnyValue_BoolValue:
		return strconv.FormatBool(v.BoolValue)
	case *commonpb.AnyValue_IntValue:
		return strconv.FormatInt(v.IntValue, 10)
	case *commonpb.AnyValue_DoubleValue:
		return strconv.FormatFloat(v.DoubleValue, 'g', -1, 64)
	case *commonpb.AnyValue_BytesValue:
		return hex.EncodeToString(v.BytesValue)
	case *commonpb.AnyValue_ArrayValue:
		for _, e := range v.ArrayValue.GetValues() {
			elements = append(elements, valueText(e))
		}
	case *commonpb.AnyValue_KvlistValue:
		for _, e := range v.KvlistValue.GetValues() {
			elements = append(elements, e.GetKey()+"="+valueText(e.GetValue()))
		}
	default:
		return ""
	}
	return Truncate("[" + strings.Join(elements, ",") + "]")
}
