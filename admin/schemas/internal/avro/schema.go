// Package avro converts between JSON and the Avro 1.12 binary encoding for package schemas. It treats schemas and data as untrusted: time and memory
// use are bounded by the size of the input.
//
// twmb/avro parses and validates schemas. It limits recursion and exposes the parsed schema. hamba/avro and linkedin/goavro have no depth limit, and
// goavro is no longer in active development.
//
// This package reads and writes records itself, for reasons that library_test.go shows. The library's decoder can allocate thousands of times the size
// of a record, and a check in front of it would be a complete decoder. Its encoder writes maps in random order, so equal keys would be assigned to
// different partitions. TestRoundTrip checks generated records against the library.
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
