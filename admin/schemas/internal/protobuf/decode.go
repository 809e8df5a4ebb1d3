package protobuf

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"kvorum/admin/schemas/internal/jsontext"
)

// maxDepth limits the nesting of messages, as in Google's libraries.
const maxDepth = 100

var errDeep = fmt.Errorf("messages are nested more than %d levels deep", maxDepth)

var errIndexes = errors.New("missing or invalid Protobuf message indexes")

// Indexes reads the message indexes that Confluent's serializers write to identify a record's message type. The first index is the position of a
// message in the file, and each further index is the position of a nested message. rest is the remaining data.
func Indexes(data []byte) (indexes []int, rest []byte, err error) {
	count, n := binary.Varint(data)
	if n <= 0 || count < 0 || count > maxNested {
		return nil, nil, errIndexes
	}
	data = data[n:]
	for range count {
		index, n := binary.Varint(data)
		if n <= 0 || index < 0 || index > math.MaxInt32 {
			return nil, nil, errIndexes
		}
		indexes, data = append(indexes, int(index)), data[n:]
	}
	if count == 0 { // A count of 0 is shorthand for the first message, the most common case.
		indexes = []int{0}
	}
	return indexes, data, nil
}

// JSON decodes a record key or value using the Protobuf JSON mapping: 64-bit integers are strings, and bytes are base64. It uses the field names from
// the .proto file and includes default values.
func (s *Schema) JSON(indexes []int, data []byte) ([]byte, error) {
	m, err := s.at(indexes)
	if err != nil {
		return nil, err
	}
	d := &decoder{}
	if err := d.message(m, data, maxDepth); err != nil {
		return nil, err
	}
	return d.Text, nil
}

// at returns the message that the indexes identify.
func (s *Schema) at(indexes []int) (*message, error) {
	messages, m := s.messages, (*message)(nil)
	for _, i := range indexes {
		if i >= len(messages) {
			return nil, fmt.Errorf("the .proto file has no message %v", indexes)
		}
		m = messages[i]
		messages = m.inner
	}
	if m == nil {
		return nil, errIndexes
	}
	return m, nil
}

type decoder struct {
	jsontext.Text
	// discarded counts the bytes that were written for corrupt Any values and then removed. A limit on it bounds the decoding time.
	discarded int
}

// occurrence is one field value in wire format, either a number or bytes.
type occurrence struct {
	kind   protowire.Type
	number uint64
	bytes  []byte
}

// acceptsWireType reports whether the field can have the given wire type. A value with another wire type belongs to an earlier field that used the
// same number.
func (f *field) acceptsWireType(as protowire.Type) bool {
	switch f.kind {
	case kindMessage, kindString, kindBytes:
		return as == protowire.BytesType
	case kindGroup:
		return as == protowire.StartGroupType
	case kindFixed32, kindSfixed32, kindFloat:
		return as == protowire.Fixed32Type || f.repeated && as == protowire.BytesType
	case kindFixed64, kindSfixed64, kindDouble:
		return as == protowire.Fixed64Type || f.repeated && as == protowire.BytesType
	}
	return as == protowire.VarintType || f.repeated && as == protowire.BytesType
}

// scan returns the fields of an encoded message. It omits fields that are not in the schema.
func (m *message) scan(data []byte) (map[int32][]occurrence, error) {
	return scan(data, func(id int32, as protowire.Type) bool {
		f := m.byID[id]
		return f != nil && f.acceptsWireType(as)
	})
}

// scan returns the fields of an encoded message for which keep returns true.
func scan(data []byte, keep func(id int32, as protowire.Type) bool) (map[int32][]occurrence, error) {
	found := map[int32][]occurrence{}
	for len(data) > 0 {
		id, kind, n := protowire.ConsumeTag(data)
		if n < 0 {
			return nil, protowire.ParseError(n)
		}
		data = data[n:]
		o := occurrence{kind: kind}
		switch kind {
		case protowire.VarintType:
			o.number, n = protowire.ConsumeVarint(data)
		case protowire.Fixed64Type:
			o.number, n = protowire.ConsumeFixed64(data)
		case protowire.Fixed32Type:
			var number uint32
			number, n = protowire.ConsumeFixed32(data)
			o.number = uint64(number)
		case protowire.StartGroupType:
			o.bytes, n = protowire.ConsumeGroup(id, data)
		default:
			o.bytes, n = protowire.ConsumeBytes(data)
		}
		if n < 0 {
			return nil, protowire.ParseError(n)
		}
		data = data[n:]
		if keep(int32(id), kind) {
			found[int32(id)] = append(found[int32(id)], o)
		}
	}
	return found, nil
}

func (d *decoder) message(m *message, data []byte, depth int) error {
	if depth == 0 {
		return errDeep
	}
	found, err := m.scan(data)
	if err != nil {
		return err
	}
	switch {
	case m.name == timestampName || m.name == durationName:
		d.timeValue(m.name, int64(last(found[1]).number), int32(last(found[2]).number))
		return nil
	case m.name == anyName:
		return d.unpack(m, found, depth)
	case m.name == valueName:
		for _, f := range m.fields {
			if len(found[f.id]) > 0 && f.enum == nil {
				return d.field(f, found[f.id], depth)
			}
		}
		d.Raw("null")
		return nil
	case wrapperTypes[m.name] && len(m.fields) == 1:
		return d.field(m.fields[0], found[m.fields[0].id], depth)
	}
	d.Raw("{")
	return d.finishObject(m, found, depth)
}

// finishObject writes the fields of a message and the closing brace.
func (d *decoder) finishObject(m *message, found map[int32][]occurrence, depth int) error {
	for _, f := range m.fields {
		if len(found[f.id]) > 0 || f.implicit && (f.repeated || f.kind > kindGroup) {
			d.Name(f.name)
			if err := d.field(f, found[f.id], depth); err != nil {
				return err
			}
		}
	}
	d.Raw("}")
	return nil
}

func last(all []occurrence) (o occurrence) {
	if len(all) > 0 {
		o = all[len(all)-1]
	}
	return o
}

func (d *decoder) timeValue(name string, seconds int64, nanos int32) {
	if at := time.Unix(seconds, int64(nanos)).UTC(); name == timestampName && at.Year() >= 0 && at.Year() <= 9999 {
		d.String(at.Format("2006-01-02T15:04:05") + fraction(int64(at.Nanosecond())) + "Z")
		return
	}
	minus := ""
	if seconds < 0 || nanos < 0 {
		minus, seconds, nanos = "-", -seconds, -nanos
	}
	d.String(minus + strconv.FormatInt(seconds, 10) + fraction(int64(nanos)) + "s")
}

// fraction formats fractional seconds with 0, 3, 6 or 9 digits.
func fraction(nanos int64) string {
	if nanos == 0 {
		return ""
	}
	digits := fmt.Sprintf("%09d", nanos)
	for strings.HasSuffix(digits, "000") {
		digits = strings.TrimSuffix(digits, "000")
	}
	return "." + digits
}

// field writes the value of a field. If the field has no occurrences, it writes the default.
func (d *decoder) field(f *field, all []occurrence, depth int) error {
	if err := d.Check(); err != nil {
		return err
	}
	if f.isMap {
		return d.entries(f, all, depth)
	}
	if f.repeated {
		d.Raw("[")
		for _, o := range all {
			if err := d.repeated(f, o, depth); err != nil {
				return err
			}
		}
		d.Raw("]")
		return nil
	}
	o := last(all)
	if f.kind <= kindGroup && len(all) > 1 { // Multiple occurrences of a message field are merged.
		o.bytes = nil
		for _, part := range all {
			o.bytes = append(o.bytes, part.bytes...)
		}
	}
	return d.value(f, o, depth)
}

// repeated writes one value of a repeated field, or all values of a packed occurrence.
func (d *decoder) repeated(f *field, o occurrence, depth int) error {
	if o.kind != protowire.BytesType || f.kind <= kindGroup || f.kind >= kindString {
		d.Next()
		return d.value(f, o, depth)
	}
	for packed := o.bytes; len(packed) > 0; {
		one, n := occurrence{}, 0
		switch f.kind {
		case kindFixed32, kindSfixed32, kindFloat:
			var number uint32
			number, n = protowire.ConsumeFixed32(packed)
			one.number = uint64(number)
		case kindFixed64, kindSfixed64, kindDouble:
			one.number, n = protowire.ConsumeFixed64(packed)
		default:
			one.number, n = protowire.ConsumeVarint(packed)
		}
		if n < 0 {
			return protowire.ParseError(n)
		}
		packed = packed[n:]
		d.Next()
		if err := d.value(f, one, depth); err != nil {
			return err
		}
	}
	return nil
}

func (d *decoder) entries(f *field, all []occurrence, depth int) error {
	d.Raw("{")
	for _, o := range all {
		found, err := f.message.scan(o.bytes)
		if err != nil {
			return err
		}
		key := decoder{}
		if err := key.value(f.message.fields[0], last(found[1]), depth); err != nil {
			return err
		}
		d.Next()
		if key.Text[0] != '"' { // JSON keys must be strings, so quote numbers and booleans.
			key.Text = append(append(jsontext.Text{'"'}, key.Text...), '"')
		}
		d.Raw(string(key.Text) + ":")
		if err := d.field(f.message.fields[1], found[2], depth); err != nil {
			return err
		}
	}
	d.Raw("}")
	return nil
}

func (d *decoder) value(f *field, o occurrence, depth int) error {
	if err := d.Check(); err != nil {
		return err
	}
	switch n := o.number; f.kind {
	case kindMessage, kindGroup:
		return d.message(f.message, o.bytes, depth-1)
	case kindEnum:
		if name, ok := f.enum.names[int32(n)]; ok {
			d.String(name)
		} else {
			d.Int(int64(int32(n)))
		}
	case kindInt32, kindSfixed32:
		d.Int(int64(int32(n)))
	case kindSint32:
		d.Int(int64(int32(protowire.DecodeZigZag(n & math.MaxUint32))))
	case kindUint32, kindFixed32:
		d.Int(int64(uint32(n)))
	case kindInt64, kindSfixed64:
		d.String(strconv.FormatInt(int64(n), 10))
	case kindSint64:
		d.String(strconv.FormatInt(protowire.DecodeZigZag(n), 10))
	case kindUint64, kindFixed64:
		d.String(strconv.FormatUint(n, 10))
	case kindBool:
		d.Raw(strconv.FormatBool(n != 0))
	case kindFloat:
		d.Float(float64(math.Float32frombits(uint32(n))), 32)
	case kindDouble:
		d.Float(math.Float64frombits(n), 64)
	case kindString:
		d.String(string(o.bytes))
	case kindBytes:
		d.String(base64.StdEncoding.EncodeToString(o.bytes))
	}
	return nil
}
