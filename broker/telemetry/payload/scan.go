package payload

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	metricspb "go.opentelemetry.io/proto/slim/otlp/metrics/v1"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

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

// retiredField is the field number that OTLP permanently reserves in a NumberDataPoint, so decoders skip it.
const retiredField = 1

// shape describes a message type to the scanner. It is derived from OpenTelemetry's descriptors.
type shape struct {
	fields                               []field // indexed by field number
	resource, metric, point, numberPoint bool
}

// field describes how the scanner treats the content of a length-delimited field.
type field struct {
	message *shape
	// list is true for repeated strings and numbers, which are allocated like messages.
	text, list bool
	// name is true for the name of a metric, and attribute for the attributes of a data point.
	name, attribute bool
}

var metricsDataShape = shapeOf((*metricspb.MetricsData)(nil).ProtoReflect().Descriptor(), map[protoreflect.FullName]*shape{})

func shapeOf(message protoreflect.MessageDescriptor, known map[protoreflect.FullName]*shape) *shape {
	if s := known[message.FullName()]; s != nil {
		return s
	}
	name := string(message.Name())
	s := &shape{resource: name == "Resource", metric: name == "Metric", point: strings.HasSuffix(name, "DataPoint"), numberPoint: name == "NumberDataPoint"}
	known[message.FullName()] = s
	for i := range message.Fields().Len() {
		d := message.Fields().Get(i)
		f := field{text: d.Kind() == protoreflect.StringKind, name: s.metric && d.Name() == "name", attribute: s.point && d.Name() == "attributes"}
		if d.Message() != nil {
			f.message = shapeOf(d.Message(), known)
		} else {
			f.list = d.IsList()
		}
		s.fields = append(s.fields, make([]field, max(0, int(d.Number())+1-len(s.fields)))...)
		s.fields[d.Number()] = f
	}
	return s
}

// scanner checks the limits and the encoding of a payload before any of it is decoded.
type scanner struct {
	// messages and points are the numbers of messages and data points that the payload may still contain.
	messages, points int
	// valuesOnly makes the scanner collect the encoded Metric messages in metrics. It also hides the attributes of their number data points from the
	// decoder, by changing the field number in place to retiredField.
	valuesOnly bool
	metrics    [][]byte
	// resource is the latest encoded Resource, and resourceMessages is the number of messages in it.
	resource         []byte
	resourceMessages int
}

func newScanner(maxBytes int) *scanner {
	scale := max(maxBytes, minScaleBytes)
	return &scanner{messages: scale / bytesPerMessage, points: scale / bytesPerPoint}
}

var errTooManyMessages = fmt.Errorf("%w: too many data points or attributes", ErrTooLarge)

// scan checks one encoded message.
func (s *scanner) scan(message []byte, of *shape, depth int) error {
	if of.point {
		s.points--
	}
	switch s.messages--; {
	case s.messages < 0 || s.points < 0:
		return errTooManyMessages
	case depth > maxDepth:
		return fmt.Errorf("%w: messages are nested more than %d deep", ErrTooLarge, maxDepth)
	case of.metric && s.valuesOnly:
		s.metrics = append(s.metrics, message)
	}
	for attributes := 0; len(message) > 0; {
		number, content, rest, err := nextField(message)
		if err != nil {
			return fmt.Errorf("decode client metrics: %w", err)
		}
		if int(number) < len(of.fields) {
			f := &of.fields[number]
			if f.attribute && content != nil {
				if attributes++; attributes > maxAttributes {
					return fmt.Errorf("%w: a data point has more than %d attributes", ErrTooLarge, maxAttributes)
				}
				if s.valuesOnly && of.numberPoint && message[0] < 0x80 { // The tag has one byte.
					message[0] = byte(protowire.EncodeTag(retiredField, protowire.BytesType))
				}
			}
			if err := s.scanField(content, f, depth); err != nil {
				return err
			}
		}
		message = rest
	}
	return nil
}

// scanField checks the content of a field, which is nil unless the field is length-delimited.
func (s *scanner) scanField(content []byte, f *field, depth int) error {
	if f.list && content != nil {
		s.messages--
	}
	switch {
	case content == nil:
		return nil
	case f.message != nil && f.message.resource:
		return s.scanResource(content, f.message, depth+1)
	case f.message != nil:
		return s.scan(content, f.message, depth+1)
	case s.messages < 0:
		return errTooManyMessages
	case f.name && len(content) > maxNameBytes:
		return fmt.Errorf("%w: a metric name is longer than %d bytes", ErrTooLarge, maxNameBytes)
	case f.text && !utf8.Valid(content):
		return errors.New("decode client metrics: a string is not valid UTF-8")
	}
	return nil
}

// scanResource is like scan, but only counts a resource that equals the previous one. Java clients repeat the resource for every metric.
func (s *scanner) scanResource(message []byte, of *shape, depth int) error {
	if s.resource != nil && bytes.Equal(message, s.resource) && s.messages >= s.resourceMessages {
		s.messages -= s.resourceMessages
		return nil
	}
	before := s.messages
	err := s.scan(message, of, depth)
	s.resource, s.resourceMessages = message, before-s.messages
	return err
}

// nextField splits the first field from an encoded message. The content is nil unless the field is length-delimited.
func nextField(message []byte) (number protowire.Number, content, rest []byte, err error) {
	number, kind, n := protowire.ConsumeTag(message)
	if n < 0 || number > protowire.MaxValidNumber {
		return 0, nil, nil, errors.New("invalid protobuf tag")
	}
	switch rest = message[n:]; kind {
	case protowire.BytesType:
		content, n = protowire.ConsumeBytes(rest)
	case protowire.StartGroupType:
		return 0, nil, nil, errors.New("unexpected protobuf group") // OTLP has no groups, and skipping one would not respect maxDepth.
	default:
		n = protowire.ConsumeFieldValue(number, kind, rest)
	}
	if n < 0 {
		return 0, nil, nil, protowire.ParseError(n)
	}
	return number, content, rest[n:], nil
}
