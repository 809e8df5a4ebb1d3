package avro

import (
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"kvorum/admin/schemas/internal/jsonvalue"
	"kvorum/internal/unixtime"
)

const (
	// Encoding a record visits at most maxTries values, plus triesPerByte for each byte of JSON. A union value is tried against each branch, and so is
	// every union nested in it.
	maxTries, triesPerByte = 1 << 20, 20
	// maxBytes limits the size of an encoded record. Kafka accepts nothing larger.
	maxBytes = 1 << 30
)

var errTries = errors.New("too many possible interpretations of nested unions: specify the type of each union value as {\"TYPE\": value}")

// Encode encodes JSON as a record key or value. It accepts both the output of the JSON method and Avro's own JSON encoding: union values may include
// their type name, and dates, times and decimals may be numbers or strings. Missing fields get their defaults. If the top-level schema is bytes, the
// result has no length prefix, as with Confluent's serializers.
func (s *Schema) Encode(text []byte) ([]byte, error) {
	v, err := jsonvalue.Parse(text)
	bare := s.kind == kindString && !strings.HasPrefix(strings.TrimSpace(string(text)), `"`)
	if bare && !errors.Is(err, jsonvalue.ErrEncoding) {
		v, err = string(text), nil // Users rarely quote a string key.
	}
	if err != nil {
		return nil, err
	}
	e := &encoder{left: maxTries + triesPerByte*len(text)}
	if err = e.value(s, v, maxDepth); err != nil {
		return nil, err
	}
	if s.kind == kindBytes {
		_, number := binary.Varint(e.data)
		return e.data[number:], nil
	}
	return e.data, nil
}

type encoder struct {
	data []byte
	left int // remaining budget of values to visit
	// inDefault is set while encoding a field default. Defaults have only one form: bytes are strings, and union branches are tried in order.
	inDefault bool
}

func (e *encoder) long(n int64) { e.data = binary.AppendVarint(e.data, n) }

// lengthPrefixed writes length-prefixed bytes.
func (e *encoder) lengthPrefixed(b []byte) {
	e.long(int64(len(b)))
	e.data = append(e.data, b...)
}

func (e *encoder) value(s *Schema, v any, depth int) error {
	if e.left--; e.left < 0 || len(e.data) > maxBytes {
		return errTries
	}
	if depth == 0 {
		return errDeep
	}
	switch v := v.(type) {
	case map[string]any:
		switch s.kind {
		case kindRecord:
			return e.record(s, v, depth)
		case kindMap:
			return e.entries(s.of[0], v, depth)
		}
	case []any:
		if s.kind == kindArray {
			return e.items(s.of[0], v, depth)
		}
	case nil:
		if s.kind == kindNull {
			return nil
		}
	}
	if s.kind == kindUnion {
		return e.union(s, v, depth)
	}
	return e.simple(s, v)
}

func (e *encoder) record(s *Schema, v map[string]any, depth int) error {
	if err := s.checkUnknownFields(v); err != nil {
		return err
	}
	for _, f := range s.fields {
		value, exists := v[f.name]
		inDefault := e.inDefault
		if !exists && f.hasFallback {
			value, e.inDefault = f.fallback, true
		} else if !exists {
			return jsonvalue.In(f.name, jsonvalue.Errorf("missing field without a default: expected %s", f.of.expected()))
		}
		err := e.value(f.of, value, depth-1)
		if e.inDefault = inDefault; err != nil {
			return jsonvalue.In(f.name, err)
		}
	}
	return nil
}

// checkUnknownFields rejects keys that are not fields of the record, because they are most likely misspelled.
func (s *Schema) checkUnknownFields(v map[string]any) error {
	known := 0
	for _, f := range s.fields {
		if _, exists := v[f.name]; exists {
			known++
		}
	}
	if known >= len(v) {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(v)) {
		if !slices.ContainsFunc(s.fields, func(f field) bool { return f.name == name }) {
			return jsonvalue.In(name, jsonvalue.Errorf("%s has no such field", s.name))
		}
	}
	return nil
}

func (e *encoder) items(of *Schema, v []any, depth int) error {
	if len(v) > 0 {
		e.long(int64(len(v)))
	}
	for i, item := range v {
		if err := e.value(of, item, depth-1); err != nil {
			return jsonvalue.At(i, err)
		}
	}
	e.long(0)
	return nil
}

// entries writes a map sorted by key, so that equal record keys always encode to the same bytes.
func (e *encoder) entries(of *Schema, v map[string]any, depth int) error {
	if len(v) > 0 {
		e.long(int64(len(v)))
	}
	for _, key := range slices.Sorted(maps.Keys(v)) {
		e.lengthPrefixed([]byte(key))
		if err := e.value(of, v[key], depth-1); err != nil {
			return jsonvalue.In(key, err)
		}
	}
	e.long(0)
	return nil
}

// simple writes a non-composite value.
func (e *encoder) simple(s *Schema, v any) error {
	switch s.kind {
	case kindBoolean:
		if b, ok := v.(bool); ok {
			e.data = append(e.data, map[bool]byte{true: 1}[b])
			return nil
		}
	case kindInt, kindLong:
		return e.number(s, v)
	case kindFloat:
		if f, ok := jsonvalue.Float(v, 32); ok {
			e.data = binary.LittleEndian.AppendUint32(e.data, math.Float32bits(float32(f)))
			return nil
		}
	case kindDouble:
		if f, ok := jsonvalue.Float(v, 64); ok {
			e.data = binary.LittleEndian.AppendUint64(e.data, math.Float64bits(f))
			return nil
		}
	case kindString:
		if text, ok := v.(string); ok {
			e.lengthPrefixed([]byte(text))
			return nil
		}
	case kindEnum:
		text, ok := v.(string)
		if i := slices.Index(s.symbols, text); ok && i >= 0 {
			e.long(int64(i))
			return nil
		}
	case kindBytes, kindFixed:
		return e.bytes(s, v)
	}
	return jsonvalue.Mismatch(v, s.expected())
}

func (e *encoder) number(s *Schema, v any) error {
	bits := 64
	if s.kind == kindInt {
		bits = 32
	}
	switch v := v.(type) {
	case json.Number:
		if n, ok := jsonvalue.Int(v, bits); ok {
			// A number in a coarser unit is a valid time in 1970, such as a date of birth, so only numbers in a finer unit are rejected.
			if strings.Contains(s.logical, "timestamp-") && !e.inDefault && n > math.MaxInt64/int64(units[s.logical].unit) {
				if err := unixtime.CheckUnit(n, units[s.logical].unit); err != nil {
					return jsonvalue.Errorf("%v", err)
				}
			}
			e.long(n)
			return nil
		}
	case string:
		if u, timed := units[s.logical]; timed {
			n, err := u.count(v)
			if err == nil && n>>(bits-1) != 0 && n>>(bits-1) != -1 {
				err = errors.New("out of range")
			}
			if err != nil {
				return jsonvalue.Errorf("expected %s, got %s: %v", s.expected(), jsonvalue.Brief(v), err)
			}
			e.long(n)
			return nil
		}
	}
	return jsonvalue.Mismatch(v, s.expected())
}

func (e *encoder) bytes(s *Schema, v any) (err error) {
	var b []byte
	switch v := v.(type) {
	case json.Number:
		if s.logical != "decimal" {
			return jsonvalue.Mismatch(v, s.expected())
		}
		b, err = unscaled(string(v), s)
	case string:
		if s.logical == "decimal" && !e.inDefault && looksDecimal(v) {
			return jsonvalue.Errorf("expected a number without quotes, got %q: a string is interpreted as the raw bytes of the decimal", v)
		}
		b, err = s.octets(v)
	default:
		return jsonvalue.Mismatch(v, s.expected())
	}
	switch {
	case err != nil:
		return jsonvalue.Errorf("expected %s, got %s: %v", s.expected(), jsonvalue.Brief(v), err)
	case s.kind == kindBytes:
		e.lengthPrefixed(b)
	case len(b) != s.size:
		return jsonvalue.Errorf("expected %s, got %d bytes", s.expected(), len(b))
	default:
		e.data = append(e.data, b...)
	}
	return nil
}

// octets converts each character from U+0000 to U+00FF to one byte, or a UUID string to its 16 bytes.
func (s *Schema) octets(text string) ([]byte, error) {
	if s.logical == uuid && len(text) == len(uuidExample) {
		return hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	}
	b := make([]byte, 0, len(text))
	for _, r := range text {
		if r > 0xff {
			return nil, fmt.Errorf("character %q is not in the range U+0000 to U+00FF", r)
		}
		b = append(b, byte(r))
	}
	return b, nil
}
