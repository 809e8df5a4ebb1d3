package avro

import (
	"errors"
	"fmt"
	"strings"

	"kvorum/admin/schemas/internal/jsonvalue"
)

// maxNameBytes limits the full name of a type. Each type in a namespace has a copy of the namespace.
const maxNameBytes = 1024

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
	return nil, fmt.Errorf("%s is not an Avro schema", jsonvalue.Brief(tree))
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

// define parses a named schema. It registers the name before parsing the fields, which may refer to it.
func (p *parser) define(what string, v map[string]any, namespace string) (*Schema, error) {
	name, _ := v["name"].(string)
	if name == "" {
		return nil, errors.New("the Avro schema has a " + what + " without a name")
	}
	if own, ok := v["namespace"].(string); ok {
		namespace = own
	}
	if name = fullName(name, namespace); len(name) > maxNameBytes {
		return nil, fmt.Errorf("the type name %.40q exceeds the limit of %d bytes", name, maxNameBytes)
	}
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
			return fmt.Errorf("%s.%s: %.1000s", name, named, err.Error())
		}
		fallback, ok := described["default"]
		s.fields = append(s.fields, field{named, of, fallback, ok})
	}
	return nil
}
