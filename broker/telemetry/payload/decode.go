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

// Decode decompresses and decodes a payload whose decompressed size may be at most maxBytes. It decompresses into *buffer, which the caller can
// reuse, because the result does not refer to it. The result omits a resource that equals the previous one.
func Decode(e Encoded, maxBytes int, buffer *[]byte) (*metricspb.MetricsData, error) {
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
func DecodeTotals(e Encoded, maxBytes int, buffer *[]byte) ([]Total, error) {
	plain, err := e.decompress(maxBytes, buffer)
	if err != nil {
		return nil, err
	}
	s := newScanner(maxBytes)
	s.valuesOnly = true
	if err := s.scan(plain, metricsDataShape, 1); err != nil {
		return nil, err
	}
	var sums totaler
	var metric metricspb.Metric
	for _, encoded := range s.metrics {
		if err := unmarshal(encoded.message, &metric); err != nil {
			return nil, err
		}
		emitMetric(&metric, func(one sample) { sums.add(one, encoded.hasAttributes) })
	}
	return sums.totals, nil
}

func (e Encoded) decompress(maxBytes int, buffer *[]byte) ([]byte, error) {
	if *buffer = (*buffer)[:0]; len(e.Data) == 0 {
		return nil, nil // Clients send no bytes, with any codec, if no metric matches their subscription.
	}
	plain, err := e.Codec.AppendInflated(*buffer, e.Data, maxBytes)
	*buffer = plain
	if errors.Is(err, batch.ErrTooLarge) {
		return nil, fmt.Errorf("%w: more than %d bytes after decompression; increase telemetry.max.bytes or subscribe to fewer metrics", ErrTooLarge, maxBytes)
	} else if err != nil {
		return nil, fmt.Errorf("decompress client metrics with %s: %w", e.Codec, err)
	}
	return plain, nil
}

func unmarshal(encoded []byte, m proto.Message) error {
	if err := (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(encoded, m); err != nil {
		return fmt.Errorf("decode client metrics: %w", err)
	}
	return nil
}
