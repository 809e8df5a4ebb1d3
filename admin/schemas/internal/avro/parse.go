package avro

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/avro"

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

type parser struct {
	named map[string]*Schema // by full name; a later schema replaces the definitions of an earlier one
	local map[string]bool    // full names that the library sees in the current schema
	// sources holds the original JSON objects. The sourceProperty of a stripped object is an index into it.
	sources []map[string]any
	err     error // set by strip
}

const sourceProperty = "source"

func (p *parser) parse(text string) (*Schema, error) {
	root, err := p.validate(text)
	if err != nil {
		return nil, fmt.Errorf("parse the Avro schema: %w", err)
	}
	return p.link(root, "")
}

func (p *parser) validate(text string) (*avro.SchemaNode, error) {
	tree, err := jsonvalue.Parse([]byte(text))
	if err != nil {
		return nil, err
	}
	p.local, p.sources = map[string]bool{}, nil
	stripped, err := json.Marshal(p.strip(tree, ""))
	if err := cmp.Or(p.err, err); err != nil {
		return nil, err
	}
	parsed, err := avro.Parse(string(stripped), avro.WithLaxNames(nil))
	if err != nil {
		return nil, err
	}
	return parsed.Root(), nil
}

// strip returns the parts of a schema that determine the binary encoding. The library rejects invalid defaults, aliases and decimals, but the records
// of such a schema must remain readable. A type from a referenced schema becomes a placeholder.
func (p *parser) strip(tree any, namespace string) any {
	switch v := tree.(type) {
	case string:
		if s := p.lookup(v, namespace); s == nil {
			p.fail("undefined type %q", v)
		} else if s.name != "" && !p.local[s.name] {
			p.local[s.name] = true
			return map[string]any{"type": "fixed", "name": s.name, "namespace": "", "size": 0}
		}
	case []any:
		for i, branch := range v {
			v[i] = p.strip(branch, namespace)
		}
	case map[string]any:
		what, _ := v["type"].(string)
		switch what {
		case "array":
			return map[string]any{"type": what, "items": p.strip(v["items"], namespace)}
		case "map":
			return map[string]any{"type": what, "values": p.strip(v["values"], namespace)}
		case "record", "error", "enum", "fixed":
			return p.stripNamed(v, namespace)
		}
		if _, ok := primitives[what]; ok {
			return p.keep(v, "type")
		}
		return p.strip(v["type"], namespace)
	default:
		p.fail("%s is not an Avro schema", jsonvalue.Brief(v))
	}
	return tree
}

// fail records the first error that strip finds. The library would not report the field in which it occurs.
func (p *parser) fail(format string, args ...any) { p.err = cmp.Or(p.err, fmt.Errorf(format, args...)) }

func (p *parser) stripNamed(v map[string]any, namespace string) any {
	if own, ok := v["namespace"].(string); ok {
		namespace = own
	}
	name, _ := v["name"].(string)
	if name == "" || len(namespace)+len(name) > maxNameBytes {
		p.fail("found a %s without a name, or with a name of more than %d bytes", v["type"], maxNameBytes)
		return nil
	}
	name = fullName(name, namespace)
	p.named[name], p.local[name] = &Schema{name: name}, true
	stripped := p.keep(v, "type")
	stripped["name"], stripped["namespace"] = name, ""
	fields, ok := v["fields"].([]any)
	switch v["type"] {
	case "enum":
		stripped["symbols"] = v["symbols"]
		return stripped
	case "fixed":
		if stripped["size"], ok = size(v["size"], maxFixed); !ok {
			p.fail("fixed type %s has an invalid size", name)
		}
		return stripped
	}
	if stripped["fields"] = fields; !ok {
		p.fail("%s has no fields", name)
	}
	for i := range fields {
		if f, ok := fields[i].(map[string]any); ok && p.err == nil {
			if f["type"] = p.strip(f["type"], namespaceOf(name)); p.err != nil {
				p.err = fmt.Errorf("%s.%v: %.1000s", name, f["name"], p.err.Error())
			}
			fields[i] = p.keep(f, "name", "type")
		}
	}
	return stripped
}

// keep returns a copy of v with only the given keys, and records v as its source.
func (p *parser) keep(v map[string]any, keys ...string) map[string]any {
	kept := maps.Clone(v)
	maps.DeleteFunc(kept, func(key string, _ any) bool { return !slices.Contains(keys, key) })
	kept[sourceProperty], p.sources = len(p.sources), append(p.sources, v)
	return kept
}

func (p *parser) source(properties map[string]any) map[string]any {
	if i, ok := properties[sourceProperty].(int64); ok {
		return p.sources[i]
	}
	return nil
}

// link converts the library's tree, in which types refer to each other by name, to a graph.
func (p *parser) link(n *avro.SchemaNode, namespace string) (*Schema, error) {
	switch {
	case n.Items != nil:
		return p.container(kindArray, namespace, *n.Items)
	case n.Values != nil:
		return p.container(kindMap, namespace, *n.Values)
	case n.Branches != nil:
		return p.container(kindUnion, namespace, n.Branches...)
	case n.Name != "":
		namespace = ""
	}
	s, source := p.lookup(cmp.Or(n.Name, n.Type), namespace), p.source(n.Props)
	if s == nil {
		return nil, fmt.Errorf("the Avro schema uses the undefined type %q", cmp.Or(n.Name, n.Type))
	}
	if source == nil { // n is a type name or a placeholder.
		return s, nil
	}
	switch n.Type {
	case "enum":
		s.kind, s.symbols = kindEnum, n.Symbols
	case "fixed":
		s.kind, s.size = kindFixed, n.Size
	case "record", "error":
		s.kind = kindRecord
		for _, f := range n.Fields {
			of, err := p.link(&f.Type, namespaceOf(s.name))
			if err != nil {
				return nil, err
			}
			fallback, ok := p.source(f.Props)["default"]
			s.fields = append(s.fields, field{f.Name, of, fallback, ok})
		}
	}
	s.describe(source)
	return s, nil
}

func (p *parser) container(k kind, namespace string, of ...avro.SchemaNode) (_ *Schema, err error) {
	s := &Schema{kind: k, of: make([]*Schema, len(of))}
	for i := range of {
		if s.of[i], err = p.link(&of[i], namespace); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// lookup returns a primitive or named type, or nil if the name is undefined.
func (p *parser) lookup(name, namespace string) *Schema {
	if k, ok := primitives[name]; ok {
		return &Schema{kind: k}
	}
	return cmp.Or(p.named[fullName(name, namespace)], p.named[name])
}

func namespaceOf(name string) string { return name[:max(strings.LastIndexByte(name, '.'), 0)] }

func fullName(name, namespace string) string {
	if namespace == "" || strings.Contains(name, ".") {
		return name
	}
	return namespace + "." + name
}
