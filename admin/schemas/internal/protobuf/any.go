package protobuf

import (
	"encoding/base64"
	"errors"
	"maps"
	"strings"

	"kvorum/admin/schemas/internal/jsontext"
	"kvorum/admin/schemas/internal/jsonvalue"
)

// typeMember is the JSON member that holds the type URL of a google.protobuf.Any.
const typeMember = "@type"

// packedType returns the message that the type URL of the Any m names, or nil if the schema does not define it. The URL is never fetched.
func (m *message) packedType(url string) *message {
	return m.anyTypes[url[strings.LastIndexByte(url, '/')+1:]]
}

// hasSpecialForm reports whether the JSON mapping defines a special form for m. An Any holds such a message in the member "value".
func (m *message) hasSpecialForm() bool {
	return specials[m.name] != nil || wrapperTypes[m.name] || m.name == anyName
}

// unpack writes an Any with the fields of its content. If the type is unknown or the content does not match the type, unpack writes type_url and
// value instead, so that the rest of the record remains readable.
func (d *decoder) unpack(m *message, found map[int32][]occurrence, depth int) error {
	url, start := text(found[1]), len(d.Text)
	if packed := m.packedType(url); packed != nil {
		err := d.packed(url, packed, last(found[2]).bytes, depth-1)
		if err == nil || errors.Is(err, errDeep) || errors.Is(err, jsontext.ErrLong) {
			return err
		}
		if d.discarded += len(d.Text) - start; d.discarded > jsontext.MaxBytes {
			return jsontext.ErrLong
		}
		d.Text = d.Text[:start]
	}
	if len(found) == 0 {
		d.Raw("{}")
		return nil
	}
	d.Raw("{")
	return d.finishObject(m, found, depth)
}

func (d *decoder) packed(url string, m *message, data []byte, depth int) error {
	if depth == 0 {
		return errDeep
	}
	d.Raw("{")
	d.Name(typeMember)
	d.String(url)
	if m.hasSpecialForm() {
		d.Name("value")
		err := d.message(m, data, depth)
		d.Raw("}")
		return err
	}
	found, err := m.scan(data)
	if err != nil {
		return err
	}
	return d.finishObject(m, found, depth)
}

// pack encodes an Any from a JSON object with a type URL.
func (m *message) pack(to []byte, object map[string]any, depth int) ([]byte, error) {
	url, _ := object[typeMember].(string)
	packed := m.packedType(url)
	if packed == nil {
		return nil, jsonvalue.In(typeMember, jsonvalue.Mismatch(object[typeMember], "the type URL of a message in the schema or its imports"))
	}
	members := maps.Clone(object)
	delete(members, typeMember)
	var content any = members
	// Google's libraries disagree on whether Empty has a special form.
	if value, ok := members["value"]; packed.hasSpecialForm() || ok && packed.name == emptyName {
		if !ok || len(members) > 1 {
			return nil, jsonvalue.Errorf("expected only %s and value for %s", typeMember, packed.name)
		}
		content = value
	}
	data, err := packed.encode(nil, content, depth-1)
	if err != nil {
		return nil, err
	}
	return m.members(to, map[string]any{"type_url": url, "value": base64.StdEncoding.EncodeToString(data)}, depth)
}
