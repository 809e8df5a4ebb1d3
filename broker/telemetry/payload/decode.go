// Package payload decodes the metrics that a client pushes (KIP-714), which are an OpenTelemetry MetricsData message. The client controls every
// byte, so Decode limits the time and memory that a payload can cost. The results feed the instance store in package core and the OTLP forwarder.
//
//kvorum:pure
package payload

import (
	"errors"
	"fmt"

	metricspb "go.opentelemetry.io/proto/slim/otlp/metrics/v1"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"kvorum/protocol/batch"
)

// ErrTooLarge means that a payload exceeds a limit. Any other error from Decode means that the payload is malformed.
var ErrTooLarge = errors.New("client metrics exceed a limit")

const (
	// maxNameBytes is OpenTelemetry's limit on the length of a metric name.
	maxNameBytes = 255
	// maxAttributes limits the attributes of one data point, and the resource attributes that are reported for one push.
	maxAttributes = 32
	// maxDepth limits the nesting of messages. An attribute value of a data point is at depth 8.
	maxDepth = 16

	// A decoded message takes up to 200 bytes of memory but can be encoded in 2, so the size of a payload does not bound its cost. The limits on
	// messages and data points are proportional to the size limit, and payloads of real clients reach the size limit first.
	bytesPerMessage = 10
	bytesPerPoint   = 64
	// minScaleBytes keeps a small size limit from reducing those two limits.
	minScaleBytes = 1 << 20
)

// Encoded is a payload as the client sent it.
type Encoded struct {
	Codec batch.Codec
	Data  []byte
}

// Decode decompresses and decodes a payload whose decompressed size may be at most maxBytes. It decompresses into *buffer, which the caller can
// reuse, because the result does not refer to it.
func Decode(e Encoded, maxBytes int, buffer *[]byte) (*metricspb.MetricsData, error) {
	data := new(metricspb.MetricsData)
	if len(e.Data) == 0 {
		return data, nil // Clients send no bytes, with any codec, if no metric matches their subscription.
	}
	plain, err := e.Codec.AppendInflated((*buffer)[:0], e.Data, maxBytes)
	*buffer = plain
	if errors.Is(err, batch.ErrTooLarge) {
		return nil, fmt.Errorf("%w: more than %d bytes after decompression", ErrTooLarge, maxBytes)
	} else if err != nil {
		return nil, fmt.Errorf("decompress client metrics with %s: %w", e.Codec, err)
	}
	scale := max(maxBytes, minScaleBytes)
	left := budget{messages: scale / bytesPerMessage, points: scale / bytesPerPoint}
	if err := left.scan(plain, metricsDataShape, 1); err != nil {
		return nil, err
	}
	if err := (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(plain, data); err != nil {
		return nil, fmt.Errorf("decode client metrics: %w", err)
	}
	return data, nil
}

// shape describes the fields of a message type that count toward a limit.
type shape struct {
	// nested holds the shapes of the fields that contain messages, and of repeated strings, which are also allocated one by one.
	nested map[protowire.Number]*shape
	point  bool
	// name and attributes are the field numbers of a metric's name and of a data point's attributes. They are 0 in other messages.
	name, attributes protowire.Number
}

var metricsDataShape = shapeOf((*metricspb.MetricsData)(nil).ProtoReflect().Descriptor(), map[protoreflect.FullName]*shape{})

func shapeOf(message protoreflect.MessageDescriptor, known map[protoreflect.FullName]*shape) *shape {
	if s := known[message.FullName()]; s != nil {
		return s
	}
	s, fields := &shape{nested: map[protowire.Number]*shape{}}, message.Fields()
	known[message.FullName()] = s
	switch message.Name() {
	case "Metric":
		s.name = fields.ByName("name").Number()
	case "NumberDataPoint", "HistogramDataPoint", "ExponentialHistogramDataPoint", "SummaryDataPoint":
		s.point, s.attributes = true, fields.ByName("attributes").Number()
	}
	for i := range fields.Len() {
		switch f := fields.Get(i); {
		case f.Message() != nil:
			s.nested[f.Number()] = shapeOf(f.Message(), known)
		case f.IsList():
			s.nested[f.Number()] = scalars
		}
	}
	return s
}

// scalars is the shape of one string in a list, or of one packed run of numbers. Its contents are not scanned.
var scalars = new(shape)

// budget holds the number of messages and data points that a payload may still contain.
type budget struct{ messages, points int }

// scan checks the limits on an encoded message without allocating memory.
func (left *budget) scan(message []byte, s *shape, depth int) error {
	if s.point {
		left.points--
	}
	switch left.messages--; {
	case left.messages < 0 || left.points < 0:
		return fmt.Errorf("%w: too many data points or attributes", ErrTooLarge)
	case depth > maxDepth:
		return fmt.Errorf("%w: messages are nested more than %d deep", ErrTooLarge, maxDepth)
	case s == scalars:
		return nil
	}
	for attributes := 0; len(message) > 0; {
		number, content, rest, err := nextField(message)
		if err != nil {
			return fmt.Errorf("decode client metrics: %w", err)
		}
		message = rest
		if number == s.attributes {
			attributes++
		}
		switch nested := s.nested[number]; {
		case attributes > maxAttributes:
			return fmt.Errorf("%w: a data point has more than %d attributes", ErrTooLarge, maxAttributes)
		case number == s.name && len(content) > maxNameBytes:
			return fmt.Errorf("%w: a metric name is longer than %d bytes", ErrTooLarge, maxNameBytes)
		case nested != nil:
			if err := left.scan(content, nested, depth+1); err != nil {
				return err
			}
		}
	}
	return nil
}

// nextField splits the first field from an encoded message. The content is nil unless the field is length-delimited.
func nextField(message []byte) (number protowire.Number, content, rest []byte, err error) {
	number, kind, n := protowire.ConsumeTag(message)
	if n < 0 {
		return 0, nil, nil, protowire.ParseError(n)
	}
	switch rest = message[n:]; kind {
	case protowire.BytesType:
		content, n = protowire.ConsumeBytes(rest)
	case protowire.StartGroupType:
		return 0, nil, nil, errors.New("unexpected protobuf group") // OTLP has no groups, and skipping one recurses without our depth limit.
	default:
		n = protowire.ConsumeFieldValue(number, kind, rest)
	}
	if n < 0 {
		return 0, nil, nil, protowire.ParseError(n)
	}
	return number, content, rest[n:], nil
}
