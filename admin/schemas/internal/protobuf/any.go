package protobuf

import (
	"encoding/base64"
	"errors"
	"maps"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"kvorum/admin/schemas/internal/jsontext"
	"kvorum/admin/schemas/internal/jsonvalue"
)

// typeMember is the JSON member that holds the type URL of a google.protobuf.Any.
const typeMember = "@type"

// packedType returns the message that the type URL of an Any names, or nil if the schema does not define it. The URL is never fetched.
func (s *Schema) packedType(url string) *message {
	return s.byName[protoreflect.FullName(url[strings.LastIndexByte(url, '/')+1:])]
}

// hasSpecialForm reports whether the JSON mapping defines a special form for m. An Any holds such a message in the member "value".
func (m *message) hasSpecialForm() bool {
	name := m.FullName()
	return wrapperTypes[name] || name == timestampName || name == durationName || name == valueName || name == fieldMaskName || name == anyName
}

// unpack writes an Any with the fields of its content. If the type is unknown or the content does not match the type, unpack writes type_url and
// value instead, so that the rest of the record remains readable.
func (d *decoder) unpack(m *message, v protoreflect.Message, depth int) error {
	url, start := m.fields[0].get(v).String(), len(d.Text)
	if packed := d.schema.packedType(url); packed != nil {
		err := d.packed(url, packed, m.fields[1].get(v).Bytes(), depth-1)
		if err == nil || errors.Is(err, errDeep) || errors.Is(err, errMemory) || errors.Is(err, jsontext.ErrLong) {
			return err
		}
		if d.discarded += len(d.Text) - start; d.discarded > jsontext.MaxBytes {
			return jsontext.ErrLong
		}
		d.Text = d.Text[:start]
	}
	if !v.Has(m.fields[0].FieldDescriptor) && !v.Has(m.fields[1].FieldDescriptor) {
		d.Raw("{}")
		return nil
	}
	d.Raw("{")
	return d.finishObject(m, v, depth)
}

func (d *decoder) packed(url string, m *message, data []byte, depth int) error {
	v, err := d.unmarshal(m, data, depth)
	if err != nil {
		return err
	}
	d.Raw("{")
	d.Name(typeMember)
	d.String(url)
	if m.hasSpecialForm() {
		d.Name("value")
		err := d.message(m, v, depth)
		d.Raw("}")
		return err
	}
	return d.finishObject(m, v, depth)
}

// pack converts a JSON object with a type URL to the fields of an Any.
func (s *Schema) pack(object map[string]any, depth int) (map[string]any, error) {
	url, _ := object[typeMember].(string)
	packed := s.packedType(url)
	if packed == nil {
		return nil, jsonvalue.In(typeMember, jsonvalue.Mismatch(object[typeMember], "the type URL of a message in the schema or its imports"))
	}
	members := maps.Clone(object)
	delete(members, typeMember)
	var content any = members
	// Google's libraries disagree on whether Empty has a special form.
	if value, ok := members["value"]; packed.hasSpecialForm() || ok && packed.FullName() == emptyName {
		if !ok || len(members) > 1 {
			return nil, jsonvalue.Errorf("expected only %s and value for %s", typeMember, packed.FullName())
		}
		content = value
	}
	data, err := s.marshal(packed, content, depth-1)
	if err != nil {
		return nil, err
	}
	return map[string]any{"type_url": url, "value": base64.StdEncoding.EncodeToString(data)}, nil
}
