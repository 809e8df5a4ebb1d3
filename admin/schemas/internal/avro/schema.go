// Package avro parses Avro schemas and converts between JSON and the Avro 1.12 binary encoding. It treats schemas and data as untrusted: time and
// memory use are bounded by the size of the input. An existing library would add 0.5 MB (linkedin/goavro) to 2.7 MB (hamba/avro) to the binary.
//
//kvorum:pure
package avro

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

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

// Parse parses a schema. references are the schemas that define the names it uses, with dependencies first.
func Parse(text string, references ...string) (*Schema, error) {
	p := parser{named: map[string]*Schema{}}
	for _, reference := range references {
		if _, err := p.parse(reference); err != nil {
			return nil, fmt.Errorf("referenced schema: %w", err)
		}
	}
	return p.parse(text)
}

// parser tracks the named schemas by full name.
type parser struct{ named map[string]*Schema }

func (p *parser) parse(text string) (*Schema, error) {
	tree, err := jsonvalue.Parse([]byte(text))
	if err != nil {
		return nil, fmt.Errorf("parse the Avro schema: %w", err)
	}
	return p.schema(tree, "")
}

// schema parses a type name, union or object. Names without a dot are relative to namespace.
func (p *parser) schema(tree any, namespace string) (*Schema, error) {
	switch v := tree.(type) {
	case string:
		return p.byName(v, namespace)
	case []any:
		union := &Schema{kind: kindUnion}
		for _, branch := range v {
			s, err := p.schema(branch, namespace)
			if err != nil {
				return nil, err
			}
			union.of = append(union.of, s)
		}
		return union, nil
	case map[string]any:
		return p.object(v, namespace)
	}
	return nil, fmt.Errorf("%v is not an Avro schema", tree)
}

func (p *parser) byName(name, namespace string) (*Schema, error) {
	if k, ok := primitives[name]; ok {
		return &Schema{kind: k}, nil
	}
	for _, full := range []string{fullName(name, namespace), name} {
		if s := p.named[full]; s != nil {
			return s, nil
		}
	}
	return nil, fmt.Errorf("the Avro schema uses the undefined type %q", name)
}

func fullName(name, namespace string) string {
	if namespace == "" || strings.Contains(name, ".") {
		return name
	}
	return namespace + "." + name
}

func (p *parser) object(v map[string]any, namespace string) (*Schema, error) {
	name, ok := v["type"].(string)
	if !ok {
		return p.schema(v["type"], namespace)
	}
	switch name {
	case "array":
		return p.container(kindArray, v["items"], namespace)
	case "map":
		return p.container(kindMap, v["values"], namespace)
	case "record", "error", "enum", "fixed":
		return p.define(name, v, namespace)
	}
	s, err := p.byName(name, namespace)
	if _, ok := primitives[name]; ok {
		s.describe(v)
	}
	return s, err
}

func (p *parser) container(k kind, of any, namespace string) (*Schema, error) {
	inner, err := p.schema(of, namespace)
	return &Schema{kind: k, of: []*Schema{inner}}, err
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

// define parses a named schema. It registers the name before parsing the fields, which may refer to it.
func (p *parser) define(what string, v map[string]any, namespace string) (*Schema, error) {
	name, _ := v["name"].(string)
	if name == "" {
		return nil, errors.New("the Avro schema has a " + what + " without a name")
	}
	if own, ok := v["namespace"].(string); ok {
		namespace = own
	}
	name = fullName(name, namespace)
	if dot := strings.LastIndexByte(name, '.'); dot >= 0 {
		namespace = name[:dot]
	}
	s := &Schema{kind: kindRecord, name: name}
	p.named[name] = s
	switch what {
	case "enum":
		s.kind = kindEnum
		symbols, _ := v["symbols"].([]any)
		for _, symbol := range symbols {
			text, _ := symbol.(string)
			s.symbols = append(s.symbols, text)
		}
		return s, nil
	case "fixed":
		s.kind = kindFixed
		var ok bool
		if s.size, ok = size(v["size"], maxFixed); !ok {
			return nil, fmt.Errorf("fixed type %s has an invalid size", name)
		}
		s.describe(v)
		return s, nil
	}
	return s, p.fields(s, v, name, namespace)
}

func (p *parser) fields(s *Schema, v map[string]any, name, namespace string) error {
	fields, ok := v["fields"].([]any)
	if !ok {
		return fmt.Errorf("%s has no fields", name)
	}
	for _, f := range fields {
		described, _ := f.(map[string]any)
		named, _ := described["name"].(string)
		of, err := p.schema(described["type"], namespace)
		if err != nil {
			return fmt.Errorf("%s.%s: %w", name, named, err)
		}
		fallback, ok := described["default"]
		s.fields = append(s.fields, field{named, of, fallback, ok})
	}
	return nil
}
