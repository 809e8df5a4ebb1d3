// Package payload decodes the metrics that a client pushes (KIP-714), which are an OpenTelemetry MetricsData message. The client controls every
// byte, so the package limits the time and memory that a payload can cost. The results feed the instance store in package core and the OTLP forwarder.
//
//kvorum:pure
package payload

import (
	"errors"
	"fmt"

	metricspb "go.opentelemetry.io/proto/slim/otlp/metrics/v1"
	"google.golang.org/protobuf/proto"

	"kvorum/protocol/batch"
)

// ErrTooLarge means that a payload exceeds a limit. Any other decoding error means that the payload is malformed.
var ErrTooLarge = errors.New("client metrics exceed a limit")

// Encoded is a payload as the client sent it.
type Encoded struct {
	Codec batch.Codec
	Data  []byte
}

// Buffer holds the memory that is reused from one payload to the next. The zero value is ready to use. A Buffer is not safe for concurrent use.
type Buffer struct {
	plain   []byte
	metrics []encodedMetric
	scopes  [][]byte
}

// Len returns the size of the latest payload after decompression.
func (b *Buffer) Len() int { return len(b.plain) }

// Decode decompresses and decodes a payload whose decompressed size may be at most maxBytes. The caller can reuse the buffer, because the result
// does not refer to it. The result omits a resource that equals the previous one.
func Decode(e Encoded, maxBytes int, buffer *Buffer) (*metricspb.MetricsData, error) {
	plain, err := e.decompress(maxBytes, buffer)
	if err != nil {
		return nil, err
	}
	if err := newScanner(maxBytes).scan(plain, metricsDataShape, 1); err != nil {
		return nil, err
	}
	data := new(metricspb.MetricsData)
	if err := unmarshal(plain, data); err != nil {
		return nil, err
	}
	return data, nil
}

// DecodeTotals returns one Total for each name and kind in a payload, in order of first appearance. It accepts the same payloads as Decode. It is
// several times faster, because it validates attributes without decoding them, and they are most of a payload.
//
// verbatim reports whether the encoded metrics can be forwarded as they are. They cannot if they have an attribute with a Reserved key, a field
// that Decode would discard, or an encoding that a receiver might reject.
func DecodeTotals(e Encoded, maxBytes int, buffer *Buffer) (totals []Total, verbatim bool, err error) {
	plain, err := e.decompress(maxBytes, buffer)
	if err != nil {
		return nil, false, err
	}
	s := newScanner(maxBytes)
	s.valuesOnly, s.metrics = true, buffer.metrics[:0]
	if err := s.scan(plain, metricsDataShape, 1); err != nil {
		return nil, false, err
	}
	buffer.metrics = s.metrics
	var sums totaler
	var metric metricspb.Metric
	for _, encoded := range s.metrics {
		resetMetric(&metric)
		if err := unmarshal(encoded.message, &metric); err != nil {
			return nil, false, err
		}
		emitMetric(&metric, func(one sample) { sums.add(one, encoded.hasAttributes) })
	}
	return sums.totals, !s.needsRewrite, nil
}

// resetMetric empties a metric for the next call of unmarshal, but retains its Gauge or Sum. Java clients send one Metric for each data point, so
// allocating these messages again would be a large part of the cost of a push.
func resetMetric(m *metricspb.Metric) {
	data, gauge, sum := m.GetData(), m.GetGauge(), m.GetSum()
	switch {
	case gauge != nil:
		*gauge = metricspb.Gauge{DataPoints: gauge.GetDataPoints()[:0]}
	case sum != nil:
		*sum = metricspb.Sum{DataPoints: sum.GetDataPoints()[:0]}
	default:
		data = nil
	}
	*m = metricspb.Metric{Data: data}
}

func (e Encoded) decompress(maxBytes int, buffer *Buffer) ([]byte, error) {
	if buffer.plain = buffer.plain[:0]; len(e.Data) == 0 {
		return nil, nil // Clients send no bytes, with any codec, if no metric matches their subscription.
	}
	plain, err := e.Codec.AppendInflated(buffer.plain, e.Data, maxBytes)
	buffer.plain = plain
	if errors.Is(err, batch.ErrTooLarge) {
		return nil, fmt.Errorf("%w: more than %d bytes after decompression; increase telemetry.max.bytes or subscribe to fewer metrics", ErrTooLarge, maxBytes)
	} else if err != nil {
		return nil, fmt.Errorf("decompress client metrics with %s: %w", e.Codec, err)
	}
	return plain, nil
}

// unmarshal merges an encoded message into m.
func unmarshal(encoded []byte, m proto.Message) error {
	if err := (proto.UnmarshalOptions{DiscardUnknown: true, Merge: true}).Unmarshal(encoded, m); err != nil {
		return fmt.Errorf("decode client metrics: %w", err)
	}
	return nil
}
