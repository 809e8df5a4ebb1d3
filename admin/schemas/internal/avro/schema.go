// Package avro converts between JSON and the Avro 1.12 binary encoding for package schemas. It treats schemas and data as untrusted: time and memory
// use are bounded by the size of the input.
//
// The tests check this package against twmb/avro, and library_test.go shows why that library does not replace it:
//   - Its parser rejects schemas that producers use. A pass that repairs them is longer than parse.go.
//   - Its decoder can allocate thousands of times the size of a record. A scan in front of it and a printer behind it are longer than decode.go.
//   - Its encoder rejects or changes values that kvorum accepts. Converting them is nearly all that encode.go does.
//
// hamba/avro 2.31 and linkedin/goavro 2.15 also reject such schemas and allocate as much. Both recurse without a limit on a recursive type, and
// hamba/avro accepts a truncated record.
//
//kvorum:pure
package avro

import (
	"encoding/json"

	"kvorum/admin/schemas/internal/jsonvalue"
)

// kind is an Avro type.
type kind int

const (
	kindNull kind = iota
	kindBoolean
	kindInt
	kindLong
	kindFloat
	kindDouble
	kindBytes
	kindString
	kindRecord
	kindEnum
	kindArray
	kindMap
	kindFixed
	kindUnion
)

var primitives = map[string]kind{
	"null": kindNull, "boolean": kindBoolean, "int": kindInt, "long": kindLong, "float": kindFloat, "double": kindDouble,
	"bytes": kindBytes, "string": kindString,
}

// Schema is a parsed Avro schema.
type Schema struct {
	kind      kind
	name      string // full name of a record, enum or fixed
	logical   string // logical type of a decimal, date, time or UUID; otherwise empty
	precision int    // total digits of a decimal; 0 if unspecified
	scale     int    // digits after the decimal point
	size      int    // size of a fixed, in bytes
	symbols   []string
	fields    []field   // fields of a record
	of        []*Schema // array item type, map value type, or union branches
}

type field struct {
	name string
	of   *Schema
	// fallback is the field's default value, if any. It is used when the input omits the field.
	fallback    any
	hasFallback bool
}

// describe reads the logical type, precision and scale.
func (s *Schema) describe(v map[string]any) {
	if logical, _ := v["logicalType"].(string); s.supportsLogical(logical) {
		s.logical = logical
	}
	s.precision, _ = size(v["precision"], maxScale)
	var ok bool
	if s.scale, ok = size(v["scale"], maxScale); !ok && v["scale"] != nil {
		s.logical = ""
	}
}

// size returns v as an integer from 0 to limit.
func size(v any, limit int64) (int, bool) {
	number, _ := v.(json.Number)
	n, ok := jsonvalue.Int(number, 64)
	if ok = ok && n >= 0 && n <= limit; !ok {
		return 0, false
	}
	return int(n), true
}
