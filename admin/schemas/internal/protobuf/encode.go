package protobuf

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"kvorum/admin/schemas/internal/jsonvalue"
)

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
	return s.marshal(m, v, maxDepth)
}

func (s *Schema) marshal(m *message, v any, depth int) ([]byte, error) {
	to := dynamicpb.NewMessage(m.MessageDescriptor)
	if err := s.fill(to, m, v, depth); err != nil {
		return nil, err
	}
	data, err := proto.MarshalOptions{Deterministic: true, AllowPartial: true}.Marshal(to)
	return data, libraryError(err)
}

// fill sets the fields of an empty message from a JSON value.
func (s *Schema) fill(to protoreflect.Message, m *message, v any, depth int) (err error) {
	if depth == 0 {
		return errDeep
	}
	switch name := m.FullName(); {
	case name == timestampName:
		return parseTime(to, v, "a time such as 2026-01-31T12:00:00Z")
	case name == durationName:
		return parseTime(to, v, "a duration in seconds, such as 1.5s")
	case wrapperTypes[name]:
		return s.set(to, m.fields[0], v, depth)
	case name == valueName:
		v = structured(v)
	case name == fieldMaskName:
		v = fieldMask(v)
	}
	object, ok := v.(map[string]any)
	if !ok {
		return jsonvalue.Mismatch(v, "an object for "+string(m.FullName()))
	}
	if _, typed := object[typeMember]; typed && m.FullName() == anyName {
		if object, err = s.pack(object, depth); err != nil {
			return err
		}
	}
	return s.members(to, m, object, depth)
}

func (s *Schema) members(to protoreflect.Message, m *message, v map[string]any, depth int) error {
	known, chosen := 0, map[int]string{}
	for _, f := range slices.SortedFunc(slices.Values(m.fields), func(a, b *field) int { return int(a.Number() - b.Number()) }) {
		value, name := f.in(v)
		if name != "" {
			known++
		}
		if value == nil && (name == "" || !f.takesNull()) {
			if f.Cardinality() == protoreflect.Required {
				return jsonvalue.In(string(f.Name()), jsonvalue.Errorf("missing required field: expected %s", f.expected()))
			}
			continue
		}
		if other := chosen[f.oneof]; f.oneof > 0 && other != "" {
			return jsonvalue.In(name, jsonvalue.Errorf("conflicts with %s in the same oneof", other))
		}
		chosen[f.oneof] = name
		if err := s.set(to, f, value, depth); err != nil {
			return jsonvalue.In(name, err)
		}
	}
	if known < len(v) {
		for _, name := range slices.Sorted(maps.Keys(v)) {
			if !slices.ContainsFunc(m.fields, func(f *field) bool { _, found := f.in(v); return found == name }) {
				return jsonvalue.In(name, jsonvalue.Errorf("%s has no such field, or the field is set twice", m.FullName()))
			}
		}
	}
	return nil
}

// in looks up the field in a JSON object. name is empty if the field is absent.
func (f *field) in(v map[string]any) (value any, name string) {
	for _, name := range []string{f.jsonName, f.JSONName(), string(f.Name())} {
		if value, ok := v[name]; ok && name != "" {
			return value, name
		}
	}
	return nil, ""
}

// takesNull reports whether null is a value of the field, rather than meaning that the field is unset.
func (f *field) takesNull() bool {
	return !f.IsList() && (f.message != nil && f.message.FullName() == valueName || f.Enum() != nil && f.Enum().FullName() == nullName)
}

func (s *Schema) set(to protoreflect.Message, f *field, v any, depth int) error {
	if f.isMap {
		return s.setEntries(to.Mutable(f.FieldDescriptor).List(), f.message, v, depth)
	}
	if !f.IsList() {
		value, err := s.value(f, v, depth)
		if err == nil && (!f.implicit || !isZero(value)) {
			to.Set(f.FieldDescriptor, value)
		}
		return err
	}
	items, ok := v.([]any)
	if !ok {
		return jsonvalue.Mismatch(v, "a list")
	}
	list := to.Mutable(f.FieldDescriptor).List()
	for i, item := range items {
		value, err := s.value(f, item, depth)
		if err != nil {
			return jsonvalue.At(i, err)
		}
		list.Append(value)
	}
	return nil
}

// setEntries sorts the entries of a map by key, so that equal record keys always encode to the same bytes.
func (s *Schema) setEntries(to protoreflect.List, m *message, v any, depth int) error {
	object, ok := v.(map[string]any)
	if !ok {
		return jsonvalue.Mismatch(v, "an object")
	}
	for _, name := range slices.Sorted(maps.Keys(object)) {
		pair := [2]any{name, object[name]}
		if m.fields[0].Kind() == protoreflect.BoolKind && (name == "true" || name == "false") {
			pair[0] = name == "true"
		}
		entry := to.AppendMutable().Message()
		for i, f := range m.fields {
			value, err := s.value(f, pair[i], depth)
			if err != nil {
				return jsonvalue.In(name, err)
			}
			entry.Set(f.FieldDescriptor, value)
		}
	}
	return nil
}

// value converts one JSON value of a field.
func (s *Schema) value(f *field, v any, depth int) (protoreflect.Value, error) {
	if f.message != nil {
		to := dynamicpb.NewMessage(f.Message())
		return protoreflect.ValueOfMessage(to), s.fill(to, f.message, v, depth-1)
	}
	scalar, ok := f.scalar(v)
	if !ok {
		return protoreflect.Value{}, jsonvalue.Mismatch(v, f.expected())
	}
	return protoreflect.ValueOf(scalar), nil
}
