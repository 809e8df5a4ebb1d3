package schemas

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"strconv"

	"kvorum/admin/schemas/internal/protobuf"
)

// The record headers in which newer serializers put the schema ID, instead of prefixing the key or value with it.
const (
	KeyHeader   = "__key_schema_id"
	ValueHeader = "__value_schema_id"
)

// Note describes the result of decoding a key or value. The zero value means that the data has no schema ID.
type Note struct {
	// Schema is the schema ID or GUID.
	Schema string
	// Problem is the reason that decoding failed. It is empty if the data was converted to JSON.
	Problem string
}

// Decode converts a key or value to JSON if it has a schema ID, either as a prefix or in header. header is nil if the record has no such header. Data
// that cannot be decoded is returned unchanged.
func (r *Registry) Decode(ctx context.Context, data, header []byte) ([]byte, Note) {
	id, indexes, payload, ok := split(data, header)
	if !ok {
		return data, Note{}
	}
	note := Note{Schema: id.String()}
	s, err := r.find(ctx, id)
	if err == nil {
		var text []byte
		if text, err = s.json(indexes, payload); err == nil {
			return text, note
		}
	}
	note.Problem = err.Error()
	return data, note
}

// schemaID is a numeric schema ID or, in a header only, a GUID.
type schemaID struct {
	number uint32
	guid   string
}

// String returns the ID in the registry's format.
func (id schemaID) String() string {
	if id.guid != "" {
		return id.guid
	}
	return strconv.FormatUint(uint64(id.number), 10)
}

// split extracts the schema ID from the header, or from the start of the data after a zero byte. For Protobuf, indexes holds the message indexes from
// the header. It is nil if they are in the payload.
func split(data, header []byte) (id schemaID, indexes, payload []byte, ok bool) {
	if data == nil {
		return id, nil, nil, false
	}
	switch {
	case len(header) >= 5 && header[0] == 0:
		return schemaID{number: binary.BigEndian.Uint32(header[1:])}, header[5:], data, true
	case len(header) >= 17 && header[0] == 1:
		text := hex.EncodeToString(header[1:17])
		guid := text[:8] + "-" + text[8:12] + "-" + text[12:16] + "-" + text[16:20] + "-" + text[20:]
		return schemaID{guid: guid}, header[17:], data, true
	case len(data) >= 5 && data[0] == 0:
		// No schema has ID 0, but small 8-byte integers start with five zero bytes.
		number := binary.BigEndian.Uint32(data[1:])
		return schemaID{number: number}, nil, data[5:], number != 0
	}
	return id, nil, nil, false
}

func (s *schema) json(indexes, payload []byte) ([]byte, error) {
	switch {
	case s.avro != nil:
		return s.avro.JSON(payload)
	case s.protobuf != nil:
		inPayload := indexes == nil
		if inPayload {
			indexes = payload
		}
		which, rest, err := protobuf.Indexes(indexes)
		if err != nil {
			return nil, err
		}
		if inPayload {
			payload = rest
		}
		return s.protobuf.JSON(which, payload)
	case !json.Valid(payload):
		return nil, errors.New("the schema is a JSON Schema, but the data is not valid JSON")
	}
	return payload, nil
}
