// Package jsonschema validates values against JSON Schema, drafts 4 to 2020-12. It treats schemas and values as untrusted: validation time is bounded
// by their size. As in the later drafts, it does not validate formats such as email, or the encoded content of strings.
//
// The existing library (santhosh-tekuri/jsonschema) evaluates every alternative without a limit and cannot be canceled. The console must not hang on
// input from one of its users.
package jsonschema

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"kvorum/admin/schemas/internal/jsonvalue"
)

// Schema is a parsed JSON Schema.
type Schema struct {
	root location
	// locations holds the subschemas that have their own URI or an anchor (URI#name).
	locations map[string]location
	patterns  map[string]pattern
	// refIgnoresSiblings is set if the other keywords next to a $ref are ignored, as in drafts before 2019-09.
	refIgnoresSiblings bool
	// idKey is the keyword that holds a schema's ID.
	idKey string
}

// location is a subschema and the base URI that its ID is relative to.
type location struct {
	node any
	base string
}

type pattern struct {
	*regexp.Regexp
	err error
}

// defaultBase is the URI of a schema that has no ID.
const defaultBase = "schema:///"

// Parse parses a schema. references holds the schemas that it refers to, by reference name.
func Parse(text string, references map[string]string) (*Schema, error) {
	s := &Schema{locations: map[string]location{}, patterns: map[string]pattern{}}
	node, err := jsonvalue.Parse([]byte(text))
	if err != nil {
		return nil, fmt.Errorf("parse the JSON schema: %w", err)
	}
	switch node.(type) {
	case map[string]any, bool:
	default:
		return nil, fmt.Errorf("%s is not a JSON schema", jsonvalue.Brief(node))
	}
	s.draft(node)
	for _, name := range slices.Sorted(maps.Keys(references)) {
		other, err := jsonvalue.Parse([]byte(references[name]))
		if err != nil {
			return nil, fmt.Errorf("parse the JSON schema %s: %w", name, err)
		}
		s.add(other, resolved(defaultBase, name), 0)
	}
	s.add(node, defaultBase, 0)
	s.root = s.locations[defaultBase]
	return s, nil
}

// draft detects the schema's draft. The default is draft 7, as with Confluent's serializers.
func (s *Schema) draft(node any) {
	object, _ := node.(map[string]any)
	uri, _ := object["$schema"].(string)
	s.refIgnoresSiblings = !strings.Contains(uri, "2019-09") && !strings.Contains(uri, "2020-12")
	s.idKey = "$id"
	if strings.Contains(uri, "draft-04") {
		s.idKey = "id"
	}
}

// named lists the keywords whose keys are user-defined names. values lists the keywords that contain data rather than schemas.
var (
	named = map[string]bool{"properties": true, "patternProperties": true, "$defs": true, "definitions": true, "dependentSchemas": true,
		"dependencies": true}
	values = map[string]bool{"enum": true, "const": true, "default": true, "examples": true}
)

// add indexes a schema and all its subschemas. Go's JSON decoder has already limited the nesting depth.
func (s *Schema) add(node any, base string, depth int) {
	if depth == 0 {
		s.locations[base] = location{node, base}
	}
	switch v := node.(type) {
	case []any:
		for _, item := range v {
			s.add(item, base, depth+1)
		}
	case map[string]any:
		at := location{v, base}
		base = s.within(v, base)
		s.note(v, at, base)
		for key, inner := range v {
			members, _ := inner.(map[string]any)
			switch {
			case named[key]:
				for name, member := range members {
					if key == "patternProperties" {
						s.compile(name)
					}
					s.add(member, base, depth+1)
				}
			case !values[key]:
				s.add(inner, base, depth+1)
			}
		}
	}
}

// note records a schema's ID and anchors, and compiles its pattern. base is the schema's own URI.
func (s *Schema) note(v map[string]any, at location, base string) {
	if id, ok := v[s.idKey].(string); ok {
		if name, isAnchor := strings.CutPrefix(id, "#"); isAnchor {
			s.locations[base+"#"+name] = at
		} else if !s.refIgnoresSiblings || v["$ref"] == nil {
			s.locations[base] = at
		}
	}
	for _, key := range []string{"$anchor", "$dynamicAnchor"} {
		if name, ok := v[key].(string); ok {
			s.locations[base+"#"+name] = at
		}
	}
	if text, ok := v["pattern"].(string); ok {
		s.compile(text)
	}
}

// within returns the base URI for references inside a schema.
func (s *Schema) within(v map[string]any, base string) string {
	id, _ := v[s.idKey].(string)
	if id == "" || id[0] == '#' || s.refIgnoresSiblings && v["$ref"] != nil {
		return base
	}
	return strings.TrimSuffix(resolved(base, id), "#")
}

func resolved(base, to string) string {
	from, err := url.Parse(base)
	if err != nil {
		return to
	}
	uri, err := from.Parse(to)
	if err != nil {
		return to
	}
	return uri.String()
}

// unicode matches the \uXXXX escapes of JavaScript regular expressions.
var unicode = regexp.MustCompile(`\\u([0-9a-fA-F]{4})`)

func (s *Schema) compile(text string) {
	re, err := regexp.Compile(unicode.ReplaceAllString(text, `\x{$1}`))
	s.patterns[text] = pattern{re, err}
}

// matches reports whether one of the schema's patterns matches text.
func (s *Schema) matches(pattern, text string) (bool, error) {
	p, ok := s.patterns[pattern]
	if !ok || p.err != nil {
		return false, fmt.Errorf("unsupported pattern %q in the schema: %w", pattern, p.err)
	}
	return p.MatchString(text), nil
}

var errUnresolved = errors.New("cannot be resolved")

// follow resolves a $ref to a schema.
func (s *Schema) follow(ref, base string) (location, error) {
	uri, fragment, _ := strings.Cut(resolved(base, ref), "#")
	at, ok := s.locations[uri]
	if name, _, _ := strings.Cut(ref, "#"); !ok && name != "" { // Fall back to the reference name, regardless of the base URI.
		at, ok = s.locations[resolved(defaultBase, name)]
	}
	if named, exists := s.locations[uri+"#"+fragment]; exists && fragment != "" {
		return named, nil
	}
	if !ok || fragment != "" && fragment[0] != '/' {
		return at, fmt.Errorf("schema reference %s %w", ref, errUnresolved)
	}
	pointer, err := url.PathUnescape(fragment)
	if err != nil {
		return at, err
	}
	for i, step := range strings.Split(pointer, "/") {
		if i == 0 {
			continue
		}
		step = strings.NewReplacer("~1", "/", "~0", "~").Replace(step)
		if at, ok = s.step(at, step); !ok {
			return at, fmt.Errorf("schema reference %s %w", ref, errUnresolved)
		}
	}
	return at, nil
}

func (s *Schema) step(at location, to string) (location, bool) {
	var inner any
	switch v := at.node.(type) {
	case map[string]any:
		inner, at.base = v[to], s.within(v, at.base)
	case []any:
		if i, err := strconv.Atoi(to); err == nil && i >= 0 && i < len(v) {
			inner = v[i]
		}
	}
	at.node = inner
	return at, inner != nil
}

// count returns a keyword's non-negative integer value, or -1 if it is absent or invalid.
func count(v any) int {
	number, _ := v.(json.Number)
	n, ok := jsonvalue.Int(number, 32)
	if !ok || n < 0 {
		return -1
	}
	return int(n)
}
