package protobuf

import (
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"kvorum/admin/schemas/internal/jsontext"
)

// JSON decodes a record key or value using the Protobuf JSON mapping: 64-bit integers are strings, and bytes are base64. It uses the field names from
// the .proto file and includes default values.
func (s *Schema) JSON(indexes []int, data []byte) ([]byte, error) {
	m, err := s.at(indexes)
	if err != nil {
		return nil, err
	}
	d := &decoder{schema: s}
	decoded, err := d.unmarshal(m, data, maxDepth)
	if err != nil {
		return nil, err
	}
	if err := d.message(m, decoded, maxDepth); err != nil {
		return nil, err
	}
	return d.Text, nil
}

type decoder struct {
	jsontext.Text
	schema *Schema
	memory int64 // estimated size of the decoded messages
	// discarded counts the bytes that were written for corrupt Any values and then removed. A limit on it bounds the decoding time.
	discarded int
}

func (d *decoder) unmarshal(m *message, data []byte, depth int) (protoreflect.Message, error) {
	// Map entries are messages on the wire, but do not count toward the depth limit. The message method applies the exact limit.
	if err := d.reserve(m.MessageDescriptor, data, 2*depth); err != nil {
		return nil, err
	}
	decoded := dynamicpb.NewMessage(m.MessageDescriptor)
	return decoded, libraryError(proto.UnmarshalOptions{AllowPartial: true, DiscardUnknown: true, Merge: true}.Unmarshal(data, decoded))
}

func (f *field) get(v protoreflect.Message) protoreflect.Value {
	if f.Enum() != nil && !f.IsList() && !v.Has(f.FieldDescriptor) {
		return protoreflect.ValueOfEnum(0) // A producer omits zero, even if the schema declares another value first.
	}
	return v.Get(f.FieldDescriptor)
}

func (d *decoder) message(m *message, v protoreflect.Message, depth int) error {
	if depth == 0 {
		return errDeep
	}
	switch name := m.FullName(); {
	case name == timestampName || name == durationName:
		d.timeValue(name, m.fields[0].get(v).Int(), int32(m.fields[1].get(v).Int()))
		return nil
	case name == anyName:
		return d.unpack(m, v, depth)
	case name == valueName:
		for _, f := range m.fields {
			if v.Has(f.FieldDescriptor) && f.Enum() == nil {
				return d.field(f, v, depth)
			}
		}
		d.Raw("null")
		return nil
	case wrapperTypes[name]:
		return d.field(m.fields[0], v, depth)
	}
	d.Raw("{")
	return d.finishObject(m, v, depth)
}

// finishObject writes the fields of a message and the closing brace.
func (d *decoder) finishObject(m *message, v protoreflect.Message, depth int) error {
	for _, f := range m.fields {
		if f.implicit || f.IsList() || v.Has(f.FieldDescriptor) {
			d.Name(string(f.Name()))
			if err := d.field(f, v, depth); err != nil {
				return err
			}
		}
	}
	d.Raw("}")
	return nil
}

// timeValue writes a Timestamp or Duration. Unlike protojson, it accepts values that are out of range, such as milliseconds stored as seconds.
func (d *decoder) timeValue(name protoreflect.FullName, seconds int64, nanos int32) {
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

// field writes the value of a field of parent, or its default.
func (d *decoder) field(f *field, parent protoreflect.Message, depth int) error {
	v := f.get(parent)
	if f.isMap {
		return d.entries(f.message.fields[0], f.message.fields[1], v.List(), depth)
	}
	if !f.IsList() {
		return d.value(f, v, depth)
	}
	d.Raw("[")
	for i := range v.List().Len() {
		d.Next()
		if err := d.value(f, v.List().Get(i), depth); err != nil {
			return err
		}
	}
	d.Raw("]")
	return nil
}

func (d *decoder) entries(key, value *field, all protoreflect.List, depth int) error {
	d.Raw("{")
	for i := range all.Len() {
		entry := all.Get(i).Message()
		d.Name(key.get(entry).String())
		if err := d.field(value, entry, depth); err != nil {
			return err
		}
	}
	d.Raw("}")
	return nil
}

func (d *decoder) value(f *field, v protoreflect.Value, depth int) error {
	if err := d.Check(); err != nil {
		return err
	}
	switch x := v.Interface().(type) {
	case protoreflect.Message:
		return d.message(f.message, x, depth-1)
	case protoreflect.EnumNumber:
		if symbol := f.Enum().Values().ByNumber(x); symbol != nil {
			d.String(symbolName(symbol))
		} else {
			d.Int(int64(x))
		}
	case bool, int32, uint32:
		d.Raw(v.String())
	case string, int64, uint64:
		d.String(v.String())
	case float32:
		d.Float(float64(x), 32)
	case float64:
		d.Float(x, 64)
	case []byte:
		d.String(base64.StdEncoding.EncodeToString(x))
	}
	return nil
}
