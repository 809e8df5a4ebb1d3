package otlp

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	metricspb "go.opentelemetry.io/proto/slim/otlp/metrics/v1"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	"kvorum/broker/telemetry/core"
	"kvorum/broker/telemetry/payload"
	"kvorum/protocol/batch"
)

const maxBytes = 1 << 20

var recordedClients = []string{"java-producer", "java-consumer", "librdkafka-producer", "librdkafka-consumer", "franz-go-consumer"}

// recorded returns the decompressed push of a real client.
func recorded(t testing.TB, client string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("..", "payload", "testdata", client+".zst"))
	if err != nil {
		t.Fatal(err)
	}
	plain, err := batch.Zstd.AppendInflated(nil, data, maxBytes)
	if err != nil {
		t.Fatal(err)
	}
	return plain
}

// nest encodes content as the innermost of the given fields.
func nest(content []byte, numbers ...protowire.Number) []byte {
	for _, number := range slices.Backward(numbers) {
		content = protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), content)
	}
	return content
}

// gaugePoint returns a payload with one gauge, whose data point consists of the given encoded fields.
func gaugePoint(fields ...[]byte) []byte { return nest(slices.Concat(fields...), 1, 2, 2, 5, 1) }

// sample is a payload, and whether its metrics can be forwarded without a change.
type sample struct {
	data     []byte
	verbatim bool
}

func samples(t testing.TB) map[string]sample {
	key := func(name string) []byte { return nest([]byte(name), 1) }
	all := map[string]sample{
		"ordinary attributes":         {push("topic").Payload.Data, true},
		"reserved resource attribute": {slices.Concat(nest(key("job"), 1, 1, 1), gaugePoint(), nest(key("group_id"), 1, 1, 1)), true},
		"packed bucket counts":        {nest(make([]byte, 16), 1, 2, 2, 9, 1, 6), true},
		"exemplar":                    {gaugePoint(nest(slices.Concat(nest(make([]byte, 8), 4), nest(make([]byte, 16), 5)), 5), nest(nil, 5, 5)), true},
		"reserved scope attribute":    {nest(key("Client.ID"), 1, 2, 1, 3), false},
		"reserved point attribute":    {slices.Concat(gaugePoint(nest(key("principal"), 7)), nest(key("group_id"), 1, 1, 1)), false},
		"reserved second key":         {gaugePoint(nest(slices.Concat(key("topic"), key("job")), 7)), false},
		"reserved first key":          {gaugePoint(nest(slices.Concat(key("job"), key("topic")), 7)), false},
		"reserved metadata":           {nest(key("principal"), 1, 2, 2, 12), false},
		"reserved in gauge exemplar":  {gaugePoint(nest(key("principal"), 5, 7)), false},
		"reserved in sum exemplar":    {nest(key("principal"), 1, 2, 2, 7, 1, 5, 7), false},
		"reserved in bucket exemplar": {slices.Concat(nest(key("job"), 1, 2, 2, 9, 1, 8, 7), nest(key("job"), 1, 2, 2, 10, 1, 11, 7)), false},
		"resource after its scopes":   {nest(slices.Concat(nest(nil, 2), nest(key("job"), 1, 1), nest(key("principal"), 1, 1)), 1), true},
		"removed labels field":        {gaugePoint(nest(key("job"), 1)), false},
		"unknown field":               {gaugePoint(nest(nil, 100)), false},
		"padded tag":                  {gaugePoint([]byte("\xc0\x80\x80\x80\x80\x00\x01")), false},
		"padded length":               {gaugePoint([]byte("\x3a\x80\x80\x80\x80\x80\x00")), false},
		"wrong wire type":             {gaugePoint(nest(nil, 3)), false},
	}
	for _, client := range recordedClients {
		all[client] = sample{recorded(t, client), true}
	}
	return all
}

func TestOnlyMetricsThatNeedAChangeAreDecodedAgain(t *testing.T) {
	for name, s := range samples(t) {
		if _, verbatim, err := payload.DecodeTotals(payload.Encoded{Data: s.data}, maxBytes, new(payload.Buffer)); err != nil || verbatim != s.verbatim {
			t.Errorf("%s: DecodeTotals returned %v and %v, want %v", name, verbatim, err, s.verbatim)
		}
	}
}

// reservedKeys returns the keys of the reserved attributes anywhere in a message, except inside the value of another attribute.
func reservedKeys(m proto.Message) (keys []string) {
	protorange.Range(m.ProtoReflect(), func(path protopath.Values) error {
		if message, ok := path.Index(-1).Value.Interface().(protoreflect.Message); ok {
			if a, ok := message.Interface().(*commonpb.KeyValue); ok && reserved(a) && !strings.Contains(path.Path.String(), "kvlist_value") {
				keys = append(keys, a.GetKey())
			}
		}
		return nil
	})
	return keys
}

// FuzzAppendPush checks that a receiver gets the same message whether an accepted push is copied or decoded and encoded again, and that the only
// reserved attributes in that message are the broker's.
func FuzzAppendPush(f *testing.F) {
	for _, s := range samples(f) {
		f.Add(s.data)
	}
	forwarder := &Forwarder{cfg: Config{MaxBytes: maxBytes}}
	var buffer payload.Buffer
	f.Fuzz(func(t *testing.T, input []byte) {
		p := &Push{Push: core.Push{Payload: payload.Encoded{Data: input}}}
		var err error
		if _, p.Verbatim, err = payload.DecodeTotals(p.Payload, maxBytes, &buffer); err != nil {
			return
		}
		data, err := payload.Decode(p.Payload, maxBytes, &buffer)
		if err != nil {
			t.Fatal(err)
		}
		body, err := forwarder.appendPush(nil, p, &buffer)
		if err != nil {
			t.Fatal(err)
		}
		got := new(metricspb.MetricsData)
		want := &metricspb.MetricsData{ResourceMetrics: []*metricspb.ResourceMetrics{label(data, forwarder.identity(p.Key, p.Client))}}
		if err := proto.Unmarshal(body, got); err != nil || !proto.Equal(got, want) {
			t.Fatalf("got %v and %v, want %v", got, err, want)
		}
		if keys := reservedKeys(got); len(keys) != len(forwarder.identity(p.Key, p.Client)) {
			t.Fatalf("the forwarded push has the reserved attributes %q", keys)
		}
	})
}

func BenchmarkAppendPush(b *testing.B) {
	for _, client := range recordedClients[:2] {
		b.Run(client, func(b *testing.B) {
			b.ReportAllocs()
			f := &Forwarder{cfg: Config{MaxBytes: maxBytes}}
			p := &Push{Verbatim: true}
			p.Payload = payload.Encoded{Codec: batch.Zstd, Data: batch.Zstd.Default().AppendCompressed(nil, recorded(b, client))}
			var buffer payload.Buffer
			var body []byte
			for b.Loop() {
				var err error
				if body, err = f.appendPush(body[:0], p, &buffer); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
