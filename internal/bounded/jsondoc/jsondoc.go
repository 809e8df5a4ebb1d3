// Package jsondoc decodes every JSON document. Package json allocates a whole Go value for as little as "{}," and recurses for each level, so the
// bytes, elements and depth of a document are counted first, without allocating.
//
//kvorum:pure
package jsondoc

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// Limits bounds a document. Elements counts the entries of all its arrays and objects.
type Limits struct{ Bytes, Elements, Depth int }

// Request returns the limits for a document of at most maxBytes that a peer sends to a node.
func Request(maxBytes int) Limits { return Limits{Bytes: maxBytes, Elements: 1 << 20, Depth: 64} }

// Large returns the limits for documents that grow with the cluster or hold a user's data: responses, stored state, files and records.
func Large() Limits { return Limits{Bytes: 1 << 30, Elements: 32 << 20, Depth: 10_000} }

// Decode is like json.Unmarshal, within the Large limits.
func Decode(data []byte, into any) error { return Large().Decode(data, into) }

// LimitError means that a document exceeds one of its Limits.
type LimitError struct {
	Limit int
	Unit  string
}

// Error names the limit.
func (e *LimitError) Error() string {
	return fmt.Sprintf("the JSON document exceeds the limit of %d %s", e.Limit, e.Unit)
}

// Decode is like json.Unmarshal.
func (l Limits) Decode(data []byte, into any) error {
	if err := l.check(data); err != nil {
		return err
	}
	return json.Unmarshal(data, into)
}

// DecodeStrict is like Decode, but rejects unknown fields.
func (l Limits) DecodeStrict(data []byte, into any) error {
	d := l.NewDecoder(data)
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		return err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return errors.New("unexpected data after the JSON document")
	}
	return nil
}

// NewDecoder returns a decoder for data. If data exceeds the limits, the decoder's methods return a *LimitError.
func (l Limits) NewDecoder(data []byte) *json.Decoder {
	if err := l.check(data); err != nil {
		return json.NewDecoder(failingReader{err})
	}
	return json.NewDecoder(bytes.NewReader(data))
}

// Read is like Decode for the rest of a stream.
func (l Limits) Read(r io.Reader, into any) error {
	data, err := io.ReadAll(io.LimitReader(r, int64(l.Bytes)+1))
	if err != nil {
		return err
	}
	return l.Decode(data, into)
}

type failingReader struct{ err error }

// Read implements io.Reader.
func (r failingReader) Read([]byte) (int, error) { return 0, r.err }

// check counts an empty array or object as one with a single entry. It leaves the syntax to package json.
func (l Limits) check(data []byte) error {
	if len(data) > l.Bytes {
		return &LimitError{l.Bytes, "bytes"}
	}
	elements, depth, quoted := 0, 0, false
	for i := 0; i < len(data); i++ {
		switch c := data[i]; {
		case c == '"':
			quoted = !quoted
		case c == '\\':
			i++
		case quoted:
		case c == ',':
			elements++
		case c == '[' || c == '{':
			elements++
			if depth++; depth > l.Depth {
				return &LimitError{l.Depth, "levels of nesting"}
			}
		case c == ']' || c == '}':
			depth--
		}
	}
	if elements > l.Elements {
		return &LimitError{l.Elements, "elements"}
	}
	return nil
}
