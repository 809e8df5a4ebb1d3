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
	// maxPackedFields limits the packed lists of one data point. A histogram has two. Protobuf allows a list to be split into any number of fields,
	// and the decoder copies the whole list for each of them, which would take quadratic time.
	maxPackedFields = 2

	// A decoded message takes up to 200 bytes of memory but can be encoded in 2, so the size of a payload does not bound its cost. The limits on
	// messages and data points are proportional to the size limit, and payloads of real clients reach the size limit first.
	bytesPerMessage = 10
	bytesPerPoint   = 64
	// minScaleBytes keeps a small size limit from reducing those two limits.
	minScaleBytes = 1 << 20
)

// unusedField is a field number that NumberDataPoint and ResourceMetrics do not define, so the decoder skips it.
const unusedField = 15

// hide makes the decoder skip the first field of a message, which must be length-delimited. It changes the field number in place.
func hide(message []byte) {
	if message[0] < 0x80 { // A longer tag is not canonical, and its field is decoded as usual.
		message[0] = byte(protowire.EncodeTag(unusedField, protowire.BytesType))
	}
}

// shape describes a message type to the scanner. It is derived from OpenTelemetry's descriptors.
type shape struct {
	fields                                      []field // indexed by field number
	resource, scope, metric, point, numberPoint bool
}

// field describes how the scanner treats a field. The zero value describes a number that the message type does not define.
type field struct {
	defined bool
	// wire is the wire type with which an encoder writes the field.
	wire    protowire.Type
	message *shape
	// list is true for repeated strings and numbers, which are allocated like messages. packed is true for repeated numbers.
	text, list, packed bool
	// name is true for the name of a metric, attribute for the attributes of a data point, and key for the key of any attribute.
	name, attribute, key bool
	// idBytes is the length that an ID must have unless it is empty, or 0 for other fields.
	idBytes int
}

// idBytes holds the lengths of the IDs in an exemplar. The OpenTelemetry Collector rejects a whole request for one ID of another length, and a
// request holds the pushes of many clients.
var idBytes = map[protoreflect.Name]int{"trace_id": 16, "span_id": 8}

var metricsDataShape = shapeOf((*metricspb.MetricsData)(nil).ProtoReflect().Descriptor(), map[protoreflect.FullName]*shape{})

func shapeOf(message protoreflect.MessageDescriptor, known map[protoreflect.FullName]*shape) *shape {
	if s := known[message.FullName()]; s != nil {
		return s
	}
	name := string(message.Name())
	s := &shape{
		resource: name == "Resource", scope: name == "ScopeMetrics", metric: name == "Metric",
		point: strings.HasSuffix(name, "DataPoint"), numberPoint: name == "NumberDataPoint",
	}
	known[message.FullName()] = s
	for i := range message.Fields().Len() {
		d := message.Fields().Get(i)
		f := field{
			defined: true, wire: wireType(d), text: d.Kind() == protoreflect.StringKind, idBytes: idBytes[d.Name()],
			name: s.metric && d.Name() == "name", attribute: s.point && d.Name() == "attributes", key: name == "KeyValue" && d.Name() == "key",
		}
		if d.Message() != nil {
			f.message = shapeOf(d.Message(), known)
		} else {
			f.list, f.packed = d.IsList(), d.IsPacked()
		}
		s.fields = append(s.fields, make([]field, max(0, int(d.Number())+1-len(s.fields)))...)
		s.fields[d.Number()] = f
	}
	return s
}

func wireType(d protoreflect.FieldDescriptor) protowire.Type {
	if d.IsPacked() {
		return protowire.BytesType
	}
	switch d.Kind() {
	case protoreflect.MessageKind, protoreflect.StringKind, protoreflect.BytesKind:
		return protowire.BytesType
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return protowire.Fixed64Type
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return protowire.Fixed32Type
	default:
		return protowire.VarintType
	}
}

// encodedMetric is a Metric message in a payload.
type encodedMetric struct {
	message []byte
	// hasAttributes reports whether any of its data points has attributes.
	hasAttributes bool
}

// scanner checks the limits and the encoding of a payload before any of it is decoded. It hides a resource that equals the previous one from the
// decoder, because Java clients repeat the resource for every metric. Decode uses it without options, DecodeTotals with valuesOnly, and Split with
// splitOnly. It decodes no values: it only finds the encoded messages that those functions pass to the protobuf module.
type scanner struct {
	// messages and points are the numbers of messages and data points that the payload may still contain.
	messages, points int
	// packedFields is the number of packed fields that the current data point may still contain.
	packedFields int
	// valuesOnly makes the scanner collect the encoded Metric messages in metrics. It also hides the attributes of their number data points.
	valuesOnly bool
	metrics    []encodedMetric
	// resource is the latest encoded Resource, and resourceMessages is the number of messages in it.
	resource         []byte
	resourceMessages int

	// splitOnly makes the scanner collect the encoded Resource and ScopeMetrics messages, and skip the content of the ScopeMetrics messages.
	splitOnly         bool
	resources, scopes [][]byte
	// needsRewrite reports whether a field outside the resources is unknown, is padded, has an unexpected wire type, or is a reserved key.
	needsRewrite bool
}

func newScanner(maxBytes int) *scanner {
	scale := max(maxBytes, minScaleBytes)
	return &scanner{messages: scale / bytesPerMessage, points: scale / bytesPerPoint}
}

var errTooManyMessages = fmt.Errorf("%w: too many data points or attributes", ErrTooLarge)

// scan checks one encoded message.
func (s *scanner) scan(message []byte, of *shape, depth int) error {
	if of.point {
		s.points, s.packedFields = s.points-1, maxPackedFields
	}
	switch s.messages--; {
	case s.messages < 0 || s.points < 0:
		return errTooManyMessages
	case depth > maxDepth:
		return fmt.Errorf("%w: messages are nested more than %d deep", ErrTooLarge, maxDepth)
	case of.metric && s.valuesOnly:
		s.metrics = append(s.metrics, encodedMetric{message: message})
	case of.scope && s.splitOnly:
		s.scopes = append(s.scopes, message)
		return nil
	}
	for attributes := 0; len(message) > 0; {
		number, wire, content, rest, err := nextField(message)
		if err != nil {
			return fmt.Errorf("decode client metrics: %w", err)
		}
		if int(number) >= len(of.fields) || !of.fields[number].defined {
			s.needsRewrite = true
		} else {
			f := &of.fields[number]
			if wire != f.wire || padded(message[:len(message)-len(rest)], content) {
				s.needsRewrite = true
			}
			if f.attribute && content != nil {
				if attributes++; attributes > maxAttributes {
					return fmt.Errorf("%w: a data point has more than %d attributes", ErrTooLarge, maxAttributes)
				}
				if s.valuesOnly {
					s.metrics[len(s.metrics)-1].hasAttributes = true
					if of.numberPoint {
						hide(message)
					}
				}
			}
			if f.message != nil && f.message.resource && s.repeatsResource(content) {
				hide(message)
			} else if err := s.scanField(content, f, depth); err != nil {
				return err
			}
		}
		message = rest
	}
	return nil
}

// padded reports whether the tag or the length of an encoded field has more bytes than it needs. Go's decoders accept such a field, but other
// decoders can reject the whole request. The tags of all OTLP fields need one byte.
func padded(encoded, content []byte) bool {
	return encoded[0] >= 0x80 || content != nil && len(encoded) != 1+protowire.SizeBytes(len(content))
}

// scanField checks the content of a field, which is nil unless the field is length-delimited.
func (s *scanner) scanField(content []byte, f *field, depth int) error {
	if content == nil {
		return nil
	}
	if f.list {
		s.messages--
	}
	if f.packed {
		s.packedFields--
	}
	switch {
	case f.message != nil && f.message.resource:
		return s.scanResource(content, f.message, depth+1)
	case f.message != nil:
		return s.scan(content, f.message, depth+1)
	case s.messages < 0:
		return errTooManyMessages
	case s.packedFields < 0:
		return fmt.Errorf("%w: a data point has more than %d lists of bucket counts or bounds", ErrTooLarge, maxPackedFields)
	case f.name && len(content) > maxNameBytes:
		return fmt.Errorf("%w: a metric name is longer than %d bytes", ErrTooLarge, maxNameBytes)
	case f.text && !utf8.Valid(content):
		return errors.New("decode client metrics: a string is not valid UTF-8")
	case f.idBytes > 0 && len(content) > 0 && len(content) != f.idBytes:
		return fmt.Errorf("decode client metrics: a trace or span ID of an exemplar has %d bytes instead of %d", len(content), f.idBytes)
	case f.key && Reserved(content):
		s.needsRewrite = true
	}
	return nil
}

// repeatsResource reports whether an encoded Resource equals the previous one and is within the limit. If so, it counts the messages of the resource.
func (s *scanner) repeatsResource(message []byte) bool {
	if message == nil || s.resource == nil || !bytes.Equal(message, s.resource) || s.messages < s.resourceMessages {
		return false
	}
	s.messages -= s.resourceMessages
	return true
}

// scanResource is like scan, and records the resource for repeatsResource.
func (s *scanner) scanResource(message []byte, of *shape, depth int) error {
	before, needsRewrite := s.messages, s.needsRewrite
	err := s.scan(message, of, depth)
	s.resource, s.resourceMessages, s.needsRewrite = message, before-s.messages, needsRewrite
	if s.splitOnly {
		s.resources = append(s.resources, message)
	}
	return err
}

// nextField splits the first field from an encoded message. The content is nil unless the field is length-delimited.
func nextField(message []byte) (number protowire.Number, kind protowire.Type, content, rest []byte, err error) {
	number, kind, n := protowire.ConsumeTag(message)
	if n < 0 || number > protowire.MaxValidNumber {
		return 0, 0, nil, nil, errors.New("invalid protobuf tag")
	}
	switch rest = message[n:]; kind {
	case protowire.BytesType:
		content, n = protowire.ConsumeBytes(rest)
	case protowire.StartGroupType:
		return 0, 0, nil, nil, errors.New("unexpected protobuf group") // OTLP has no groups, and skipping one would not respect maxDepth.
	default:
		n = protowire.ConsumeFieldValue(number, kind, rest)
	}
	if n < 0 {
		return 0, 0, nil, nil, protowire.ParseError(n)
	}
	return number, kind, content, rest[n:], nil
}
