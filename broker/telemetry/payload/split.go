package payload

import (
	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	metricspb "go.opentelemetry.io/proto/slim/otlp/metrics/v1"
	resourcepb "go.opentelemetry.io/proto/slim/otlp/resource/v1"
)

// Parts is a payload whose metrics remain encoded.
type Parts struct {
	// Resource holds the attributes that ResourceAttributes returns for the payload.
	Resource []*commonpb.KeyValue
	// Scopes holds the encoded ScopeMetrics messages. It is valid until the Buffer is used again.
	Scopes [][]byte
}

// Split decodes only the resources of a payload, so that its metrics can be forwarded without being decoded a second time. It does not check the
// metrics, so DecodeTotals must have reported that the payload can be forwarded verbatim.
func Split(e Encoded, maxBytes int, buffer *Buffer) (Parts, error) {
	plain, err := e.decompress(maxBytes, buffer)
	if err != nil {
		return Parts{}, err
	}
	s := newScanner(maxBytes)
	s.splitOnly, s.scopes = true, buffer.scopes[:0]
	if err := s.scan(plain, metricsDataShape, 1); err != nil {
		return Parts{}, err
	}
	buffer.scopes = s.scopes
	merged := new(resourcepb.Resource)
	for _, encoded := range s.resources {
		if err := unmarshal(encoded, merged); err != nil {
			return Parts{}, err
		}
	}
	return Parts{ResourceAttributes(&metricspb.MetricsData{ResourceMetrics: []*metricspb.ResourceMetrics{{Resource: merged}}}), s.scopes}, nil
}
