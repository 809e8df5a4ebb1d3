package payload

import (
	"bytes"
	"encoding/json"
	"errors"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	metricspb "go.opentelemetry.io/proto/slim/otlp/metrics/v1"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"kvorum/internal/printable"
	"kvorum/protocol/batch"
)

const maxBytes = 1 << 20

// recorded returns a push that was captured from the Java client 4.3.1, librdkafka 2.16.1 or franz-go 1.22.2.
func recorded(t testing.TB, client string) Encoded {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("testdata", client+".zst"))
	if err != nil {
		t.Fatal(err)
	}
	return Encoded{batch.Zstd, data}
}

var recordedClients = []string{"java-producer", "java-consumer", "librdkafka-producer", "librdkafka-consumer", "franz-go-consumer"}

func mustDecode(t testing.TB, e Encoded) *metricspb.MetricsData {
	t.Helper()
	data, err := Decode(e, maxBytes, new(Buffer))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func mustTotal(t testing.TB, e Encoded) []Total {
	t.Helper()
	totals, _, err := DecodeTotals(e, maxBytes, new(Buffer))
	if err != nil {
		t.Fatal(err)
	}
	return totals
}

func encode(t testing.TB, metrics ...*metricspb.Metric) []byte {
	t.Helper()
	data, err := proto.Marshal(&metricspb.MetricsData{
		ResourceMetrics: []*metricspb.ResourceMetrics{{ScopeMetrics: []*metricspb.ScopeMetrics{{Metrics: metrics}}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func gauge(name string, value float64, attributes ...*commonpb.KeyValue) *metricspb.Metric {
	point := &metricspb.NumberDataPoint{Value: &metricspb.NumberDataPoint_AsDouble{AsDouble: value}, Attributes: attributes}
	return &metricspb.Metric{Name: name, Data: &metricspb.Metric_Gauge{Gauge: &metricspb.Gauge{DataPoints: []*metricspb.NumberDataPoint{point}}}}
}

func text(key, value string) *commonpb.KeyValue {
	return &commonpb.KeyValue{Key: key, Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: value}}}
}

// nest encodes content as the innermost of the given fields.
func nest(content []byte, numbers ...protowire.Number) []byte {
	for i := len(numbers) - 1; i >= 0; i-- {
		content = protowire.AppendBytes(protowire.AppendTag(nil, numbers[i], protowire.BytesType), content)
	}
	return content
}

func TestRecordedPushesHaveASummary(t *testing.T) {
	for _, client := range recordedClients {
		s := Summary{}.Next(mustTotal(t, recorded(t, client)))
		if s.LatencyAvgMs == nil || s.LatencyMaxMs == nil || *s.LatencyAvgMs > *s.LatencyMaxMs {
			t.Errorf("%s: the latency is %v on average and at most %v", client, s.LatencyAvgMs, s.LatencyMaxMs)
		}
		if java := strings.HasPrefix(client, "java"); java != (s.Errors != nil) {
			t.Errorf("%s: errors are %v, but exactly the Java clients report them", client, s.Errors)
		}
		if (strings.HasSuffix(client, "producer") || client == "java-consumer") && s.ThrottleMaxMs == nil {
			t.Errorf("%s: no throttle time", client)
		}
	}
}

func TestABreakdownIsNotAddedToItsOverallValue(t *testing.T) {
	a, b := text("topic", "a"), text("topic", "b")
	got := mustTotal(t, Encoded{Data: encode(t, gauge("x", 1, a), gauge("x", 3), gauge("x", 2, b), gauge("y", 1, a), gauge("y", 2, b))})
	if want := []Total{{"x", Gauge, 3, 3, 1, 1}, {"y", Gauge, 3, 2, 2, 2}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}

	const name = consumer + "fetch.manager.records.consumed.total"
	var topics, overall float64
	for _, p := range Flatten(mustDecode(t, recorded(t, "java-consumer"))).Points {
		if p.Name == name && p.Attributes == nil {
			overall += p.Value
		} else if p.Name == name {
			topics += p.Value
		}
	}
	got = mustTotal(t, recorded(t, "java-consumer"))
	if total := got[slices.IndexFunc(got, func(t Total) bool { return t.Name == name })]; total.Sum != overall || topics == 0 {
		t.Errorf("the total is %v, but the Java consumer reported %v overall and %v by topic", total.Sum, overall, topics)
	}
}

func TestAMetricInheritsNothingFromThePreviousOne(t *testing.T) {
	sum := func(name string, counter bool) *metricspb.Metric {
		s := &metricspb.Sum{DataPoints: gauge(name, 1).GetGauge().GetDataPoints(), IsMonotonic: counter}
		if counter {
			s.AggregationTemporality = metricspb.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA
		}
		return &metricspb.Metric{Name: name, Data: &metricspb.Metric_Sum{Sum: s}}
	}
	got := mustTotal(t, Encoded{Data: encode(t, sum("a", true), sum("b", false), gauge("c", 2), gauge("", 3), &metricspb.Metric{Name: "no data"})})
	if want := []Total{{"a", Delta, 1, 1, 1, 1}, {"b", Gauge, 1, 1, 1, 1}, {"c", Gauge, 2, 2, 1, 1}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestARepeatedResourceIsDecodedOnce(t *testing.T) {
	for _, m := range []proto.Message{new(metricspb.ResourceMetrics), new(metricspb.NumberDataPoint)} {
		if f := m.ProtoReflect().Descriptor().Fields().ByNumber(unusedField); f != nil {
			t.Errorf("%s has the number of hidden fields", f.FullName())
		}
	}
	for i, r := range mustDecode(t, recorded(t, "java-consumer")).GetResourceMetrics() {
		if (r.GetResource() != nil) != (i == 0) || len(r.GetScopeMetrics()) != 1 {
			t.Fatalf("entry %d is %v", i, r)
		}
	}
}

// A real client must reach the size limit before the limits on messages and data points.
func TestRealPayloadsMayFillTheSizeLimit(t *testing.T) {
	for _, client := range recordedClients {
		plain, err := batch.Zstd.AppendInflated(nil, recorded(t, client).Data, maxBytes)
		if err != nil {
			t.Fatal(err)
		}
		mustDecode(t, Encoded{Data: bytes.Repeat(plain, maxBytes/len(plain))})
	}
}

func TestEveryCodec(t *testing.T) {
	for codec := batch.None; codec <= batch.Zstd; codec++ {
		e := Encoded{codec, codec.Default().AppendCompressed(nil, encode(t, gauge("a", 7)))}
		if got, want := mustTotal(t, e), []Total{{"a", Gauge, 7, 7, 1, 1}}; !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %v, want %v", codec, got, want)
		}
		if got := mustTotal(t, Encoded{Codec: codec}); got != nil {
			t.Errorf("%s: an empty payload has the totals %v", codec, got)
		}
	}
}

func TestBadPayloadsAreRejectedCheaply(t *testing.T) {
	manyAttributes := make([]*commonpb.KeyValue, maxAttributes+1)
	for i := range manyAttributes {
		manyAttributes[i] = text("k", "v")
	}
	var deep []byte
	for range 1000 {
		deep = nest(deep, 5, 1) // AnyValue.array_value and ArrayValue.values
	}
	manyCounts, oneCount := nest(make([]byte, 100_000), 2), nest([]byte{0}, 2) // Buckets.bucket_counts
	type testCase struct {
		Encoded
		tooLarge bool
	}
	cases := map[string]testCase{
		"empty messages":    {Encoded{Data: bytes.Repeat(nest(nil, 1), maxBytes/2)}, true},
		"empty data points": {Encoded{Data: nest(bytes.Repeat(nest(nil, 1), 20_000), 1, 2, 2, 5)}, true},
		"repeated resource": {Encoded{Data: bytes.Repeat(nest(bytes.Repeat(nest(nil, 1), 1000), 1, 1), 200)}, true},
		"empty strings":     {Encoded{Data: nest(bytes.Repeat(nest(nil, 3), 500_000), 1, 1, 3)}, true},
		"deep nesting":      {Encoded{Data: nest(deep, 1, 1, 1, 2)}, true},
		"long name":         {Encoded{Data: encode(t, gauge(strings.Repeat("n", maxNameBytes+1), 1))}, true},
		"many attributes":   {Encoded{Data: encode(t, gauge("a", 1, manyAttributes...))}, true},
		"list in parts":     {Encoded{Data: nest(slices.Concat(manyCounts, bytes.Repeat(oneCount, 1000)), 1, 2, 2, 10, 1, 8)}, true},
		"buckets in parts":  {Encoded{Data: nest(slices.Concat(nest(manyCounts, 8), bytes.Repeat(nest(oneCount, 8), 1000)), 1, 2, 2, 10, 1)}, true},
		"bounds in parts":   {Encoded{Data: nest(bytes.Repeat(nest(make([]byte, 8), 7), 10_000), 1, 2, 2, 9, 1)}, true},
		"truncated":         {Encoded{Data: encode(t, gauge("a", 1))[:10]}, false},
		"invalid UTF-8":     {Encoded{Data: nest([]byte{0xff}, 1, 2, 2, 1)}, false},
		"invalid attribute": {Encoded{Data: nest([]byte{0xff}, 1, 2, 2, 5, 1, 7, 2, 1)}, false},
		"short trace ID":    {Encoded{Data: nest(make([]byte, 8), 1, 2, 2, 5, 1, 5, 5)}, false},
		"long span ID":      {Encoded{Data: nest(make([]byte, 16), 1, 2, 2, 5, 1, 5, 4)}, false},
		"groups":            {Encoded{Data: bytes.Repeat(protowire.AppendTag(nil, 9, protowire.StartGroupType), maxBytes)}, false},
	}
	zeros := make([]byte, 32<<20)
	for codec := batch.Gzip; codec <= batch.Zstd; codec++ {
		cases["highly compressed with "+codec.String()] = testCase{Encoded{codec, codec.Default().AppendCompressed(nil, zeros)}, true}
		cases["not compressed with "+codec.String()] = testCase{Encoded{codec, []byte("\x10 is not compressed")}, false}
	}
	for name, c := range cases {
		var err error
		used := allocated(func() { _, _, err = DecodeTotals(c.Encoded, maxBytes, new(Buffer)) })
		if err == nil || errors.Is(err, ErrTooLarge) != c.tooLarge {
			t.Errorf("%s: got %v, want an error with ErrTooLarge=%v", name, err, c.tooLarge)
		}
		if used > 8*maxBytes {
			t.Errorf("%s: allocated %d bytes", name, used)
		}
	}
}

// The payloads that need the most memory within the limits consist of empty messages or one-byte numbers.
func TestAcceptedPayloadsHaveBoundedMemory(t *testing.T) {
	const messages = maxBytes/bytesPerMessage - 10
	for name, data := range map[string][]byte{
		"metrics":       nest(bytes.Repeat(nest(nil, 2), messages), 1, 2),
		"exemplars":     nest(bytes.Repeat(nest(nil, 5), messages), 1, 2, 2, 5, 1),
		"bucket counts": nest(make([]byte, maxBytes-100), 1, 2, 2, 10, 1, 8, 2),
		"two parts":     nest(slices.Concat(nest(make([]byte, maxBytes-100), 2), nest([]byte{0}, 2)), 1, 2, 2, 10, 1, 8),
		"histograms":    nest(bytes.Repeat(nest(slices.Concat(nest(make([]byte, 16), 6), nest(make([]byte, 8), 7)), 1), 16_000), 1, 2, 2, 9),
	} {
		if used := allocated(func() { mustDecode(t, Encoded{Data: data}) }); used > 25*maxBytes {
			t.Errorf("%s: allocated %d bytes", name, used)
		}
	}
}

func allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func TestFlatten(t *testing.T) {
	histogram := &metricspb.Metric{Name: "h", Unit: "ms", Data: &metricspb.Metric_Histogram{Histogram: &metricspb.Histogram{
		AggregationTemporality: metricspb.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA,
		DataPoints:             []*metricspb.HistogramDataPoint{{Count: 2, Sum: new(9.0)}},
	}}}
	got := Flatten(mustDecode(t, Encoded{Data: encode(t, histogram, gauge("nan", math.NaN()), gauge("infinite", math.Inf(-1)), gauge("huge", math.MaxFloat64),
		gauge("a\x1b[2J", -1, text("new\nline", strings.Repeat("é", 200))))}))
	want := []Point{
		{Name: `a\x1b[2J`, Value: -1, Attributes: map[string]string{`new\nline`: strings.Repeat("é", 126) + "..."}},
		{Name: "h.count", Kind: Delta, Value: 2}, {Name: "h.sum", Unit: "ms", Kind: Delta, Value: 9},
	}
	if !reflect.DeepEqual(got.Points, want) {
		t.Errorf("got %+v, want %+v", got.Points, want)
	}
	if group := Flatten(mustDecode(t, recorded(t, "java-consumer"))).Resource["group_id"]; group != "java" {
		t.Errorf("the Java consumer's group is %q", group)
	}
}

func TestSummary(t *testing.T) {
	failed := Total{Name: producer + "record.error.total", Kind: Delta, Sum: 2}
	s := Summary{}.Next([]Total{failed, {Name: producer + "request.latency.max", Max: 90, Nonzero: 1}}).Next([]Total{
		failed, {Name: producer + "request.latency.avg", Count: 1}, {Name: producer + "node.request.latency.avg", Sum: 30, Count: 3, Nonzero: 2},
	})
	// Errors accumulate, but the latency comes from the latest push, without the metrics and brokers that had no requests.
	if want := (Summary{LatencyAvgMs: new(15.0), Errors: new(4.0)}); !reflect.DeepEqual(s, want) {
		got, _ := json.Marshal(s)
		t.Errorf("got %s", got)
	}
}

// FuzzDecode checks that no payload causes a panic, that both decoders agree, and that their results are printable and valid in JSON.
func FuzzDecode(f *testing.F) {
	for _, client := range recordedClients[2:] {
		plain, _ := batch.Zstd.AppendInflated(nil, recorded(f, client).Data, maxBytes)
		f.Add(int8(batch.None), plain)
		f.Add(int8(batch.Zstd), recorded(f, client).Data)
	}
	f.Add(int8(batch.Zstd), recorded(f, "java-producer").Data)
	f.Add(int8(batch.None), encode(f, gauge("\x00", math.NaN()), gauge("\u202e", 1, text("\r", "\x7f"))))
	var buffer Buffer
	f.Fuzz(func(t *testing.T, codec int8, input []byte) {
		e := Encoded{batch.Codec(codec), input}
		totals, _, totalsErr := DecodeTotals(e, maxBytes, &buffer)
		data, err := Decode(e, maxBytes, &buffer)
		var want totaler
		eachSample(data, func(s sample) { want.add(s, true) })
		// DecodeTotals counts fewer data points if it leaves out the breakdown of a metric.
		agree := func(a, b Total) bool { return a == b || a.Name == b.Name && a.Kind == b.Kind && a.Count < b.Count }
		if (err == nil) != (totalsErr == nil) || !slices.EqualFunc(totals, want.totals, agree) {
			t.Fatalf("DecodeTotals returned %v, %v, but Decode returned %v, %v", totals, totalsErr, want.totals, err)
		}
		flat := Flatten(data)
		if _, err := json.Marshal([]any{flat, totals, Summary{}.Next(totals)}); err != nil {
			t.Fatal(err)
		}
		for _, p := range flat.Points {
			texts := p.Name + p.Unit
			for key, value := range p.Attributes {
				texts += key + value
			}
			if printable.Escape(texts) != texts {
				t.Fatalf("%q is not printable", texts)
			}
		}
	})
}

func BenchmarkDecodeTotals(b *testing.B) {
	for _, client := range recordedClients[:2] {
		b.Run(client, func(b *testing.B) {
			b.ReportAllocs()
			e, buffer := recorded(b, client), new(Buffer)
			for b.Loop() {
				if _, _, err := DecodeTotals(e, maxBytes, buffer); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
