package protobuf

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"kvorum/admin/schemas/internal/jsonvalue"
)

// errEdition rejects files that use editions, whose features can change the wire encoding of fields.
var errEdition = errors.New("encoding does not support Protobuf editions: use syntax = \"proto2\" or \"proto3\"")

// Message returns the indexes of the named message, for encoding. The name can include the package and the enclosing messages: shop.Order, Order or
// Order.Line. If several messages match, the outermost is used. An empty name selects the first message.
func (s *Schema) Message(name string) (indexes []int, err error) {
	if s.edition {
		return nil, errEdition
	}
	if name == "" {
		if len(s.messages) == 0 {
			return nil, errors.New("the .proto file has no message")
		}
		return []int{0}, nil
	}
	var names []string
	var found [][]int
	var walk func(all []*message, in []int)
	walk = func(all []*message, in []int) {
		for i, m := range all {
			at := append(slices.Clip(in), i)
			if m.entry {
				continue
			}
			if strings.HasSuffix("."+m.name, "."+name) {
				found = append(found, at)
			}
			names = append(names, m.name)
			walk(m.inner, at)
		}
	}
	walk(s.messages, nil)
	if len(found) == 0 {
		return nil, fmt.Errorf("message %s not found in the .proto file: use %s", name, jsonvalue.OneOf(names))
	}
	return slices.MinFunc(found, func(a, b []int) int { return len(a) - len(b) }), nil
}

// AppendIndexes appends the message indexes in the format that Indexes reads.
func AppendIndexes(to []byte, indexes []int) []byte {
	if len(indexes) == 1 && indexes[0] == 0 {
		return append(to, 0)
	}
	to = binary.AppendVarint(to, int64(len(indexes)))
	for _, i := range indexes {
		to = binary.AppendVarint(to, int64(i))
	}
	return to
}

// Encode encodes JSON as a record key or value using the Protobuf JSON mapping. It also accepts the field names from the .proto file.
func (s *Schema) Encode(indexes []int, text []byte) ([]byte, error) {
	m, err := s.at(indexes)
	if err != nil {
		return nil, err
	}
	v, err := jsonvalue.Parse(text)
	if err != nil {
		return nil, err
	}
	return m.encode(nil, v, maxDepth)
}

// encode appends the fields of a message in field number order.
func (m *message) encode(to []byte, v any, depth int) ([]byte, error) {
	if depth == 0 {
		return nil, errDeep
	}
	if special := specials[m.name]; special != nil {
		inner, err := special(v)
		if err != nil {
			return nil, err
		}
		if inner != nil {
			return m.members(to, inner, depth)
		}
	}
	if wrapperTypes[m.name] && len(m.fields) == 1 {
		return m.fields[0].encode(to, v, depth)
	}
	object, ok := v.(map[string]any)
	if !ok {
		return nil, jsonvalue.Mismatch(v, "an object for "+m.name)
	}
	if _, typed := object[typeMember]; typed && m.name == anyName {
		return m.pack(to, object, depth)
	}
	return m.members(to, object, depth)
}

func (m *message) members(to []byte, v map[string]any, depth int) (_ []byte, err error) {
	known, chosen := 0, map[int]string{}
	for _, f := range slices.SortedFunc(slices.Values(m.fields), func(a, b *field) int { return int(a.id - b.id) }) {
		value, name := f.in(v)
		if name != "" {
			known++
		}
		if value == nil && (name == "" || !f.takesNull()) {
			if f.required {
				return nil, jsonvalue.In(f.name, jsonvalue.Errorf("missing required field: expected %s", f.expected()))
			}
			continue
		}
		if other := chosen[f.oneof]; f.oneof > 0 && other != "" {
			return nil, jsonvalue.In(name, jsonvalue.Errorf("conflicts with %s in the same oneof", other))
		}
		chosen[f.oneof] = name
		if to, err = f.encode(to, value, depth); err != nil {
			return nil, jsonvalue.In(name, err)
		}
	}
	if known < len(v) {
		for _, name := range slices.Sorted(maps.Keys(v)) {
			if !slices.ContainsFunc(m.fields, func(f *field) bool { _, found := f.in(v); return found == name }) {
				return nil, jsonvalue.In(name, jsonvalue.Errorf("%s has no such field, or the field is set twice", m.name))
			}
		}
	}
	return to, nil
}

// in looks up the field in a JSON object. name is empty if the field is absent.
func (f *field) in(v map[string]any) (value any, name string) {
	for _, name := range []string{f.jsonName, camel(f.name), f.name} {
		if value, ok := v[name]; ok && name != "" {
			return value, name
		}
	}
	return nil, ""
}

// camel returns the JSON name of a field. It removes each underscore and capitalizes the letter that follows.
func camel(name string) string {
	var b strings.Builder
	for i := 0; i < len(name); i++ {
		if name[i] != '_' {
			b.WriteByte(name[i])
		} else if i+1 < len(name) && name[i+1] != '_' {
			i++
			b.WriteString(strings.ToUpper(name[i : i+1]))
		}
	}
	return b.String()
}

// takesNull reports whether null is a value of the field, rather than meaning that the field is unset.
func (f *field) takesNull() bool {
	return !f.repeated && (f.kind == kindMessage && f.message.name == valueName || f.kind == kindEnum && f.enum.null)
}

func (f *field) encode(to []byte, v any, depth int) (_ []byte, err error) {
	switch {
	case f.isMap:
		return f.encodeMap(to, v, depth)
	case f.repeated:
		return f.encodeList(to, v, depth)
	}
	o, err := f.occurrence(v, depth)
	if err != nil || f.implicit && f.kind >= kindEnum && o.number == 0 && len(o.bytes) == 0 {
		return to, err
	}
	return o.append(to, f), nil
}

func (f *field) encodeList(to []byte, v any, depth int) ([]byte, error) {
	list, ok := v.([]any)
	if !ok {
		return nil, jsonvalue.Mismatch(v, "a list")
	}
	packed := f.packed && f.kind >= kindEnum && f.kind < kindString
	var together []byte
	for i, item := range list {
		o, err := f.occurrence(item, depth)
		if err != nil {
			return nil, jsonvalue.At(i, err)
		}
		if packed {
			together = o.appendBare(together)
		} else {
			to = o.append(to, f)
		}
	}
	if len(together) > 0 {
		to = occurrence{kind: protowire.BytesType, bytes: together}.append(to, f)
	}
	return to, nil
}

// encodeMap writes entries sorted by key, so that equal record keys always encode to the same bytes.
func (f *field) encodeMap(to []byte, v any, depth int) ([]byte, error) {
	object, ok := v.(map[string]any)
	if !ok {
		return nil, jsonvalue.Mismatch(v, "an object")
	}
	key, value := f.message.fields[0], f.message.fields[1]
	for _, name := range slices.Sorted(maps.Keys(object)) {
		var named any = name
		if key.kind == kindBool && (name == "true" || name == "false") {
			named = name == "true"
		}
		k, err := key.occurrence(named, depth)
		if err != nil {
			return nil, jsonvalue.In(name, err)
		}
		o, err := value.occurrence(object[name], depth)
		if err != nil {
			return nil, jsonvalue.In(name, err)
		}
		entry := occurrence{kind: protowire.BytesType, bytes: o.append(k.append(nil, key), value)}
		to = entry.append(to, f)
	}
	return to, nil
}

// append appends the field's tag and the value.
func (o occurrence) append(to []byte, f *field) []byte {
	to = o.appendBare(protowire.AppendTag(to, protowire.Number(f.id), o.kind))
	if o.kind == protowire.StartGroupType {
		to = protowire.AppendTag(to, protowire.Number(f.id), protowire.EndGroupType)
	}
	return to
}

func (o occurrence) appendBare(to []byte) []byte {
	switch o.kind {
	case protowire.VarintType:
		return protowire.AppendVarint(to, o.number)
	case protowire.Fixed32Type:
		return protowire.AppendFixed32(to, uint32(o.number))
	case protowire.Fixed64Type:
		return protowire.AppendFixed64(to, o.number)
	case protowire.StartGroupType:
		return append(to, o.bytes...)
	}
	return protowire.AppendBytes(to, o.bytes)
}
