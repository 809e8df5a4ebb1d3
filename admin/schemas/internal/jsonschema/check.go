package jsonschema

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"kvorum/admin/schemas/internal/jsonvalue"
)

const (
	// maxDepth limits the nesting of subschemas during validation.
	maxDepth = 2000
	// Validating a value evaluates at most maxTries subschemas, plus triesPerByte for each byte of JSON.
	maxTries, triesPerByte = 1 << 20, 20
)

var (
	errDeep  = errors.New("the schema or the value is nested too deeply")
	errTries = errors.New("the schema has too many alternatives to evaluate")
)

// Check validates JSON text against the schema. An error includes the path of the invalid value and the reason.
func (s *Schema) Check(text []byte) error {
	v, err := jsonvalue.Parse(text)
	if err != nil {
		return err
	}
	c := &checker{Schema: s, left: maxTries + triesPerByte*len(text)}
	return c.check(s.root, v, nil, maxDepth)
}

type checker struct {
	*Schema
	left int // remaining budget of subschemas to evaluate
}

// seen records the properties and items of a value that a subschema has evaluated. unevaluatedProperties and unevaluatedItems apply to the rest. It
// is nil if neither keyword needs it.
type seen struct {
	names map[string]bool
	items map[int]bool
}

func (s *seen) name(name string) {
	if s != nil {
		s.names[name] = true
	}
}

func (s *seen) item(i int) {
	if s != nil {
		s.items[i] = true
	}
}

func (s *seen) fresh() *seen {
	if s == nil {
		return nil
	}
	return newSeen()
}

func newSeen() *seen { return &seen{map[string]bool{}, map[int]bool{}} }

func (s *seen) add(other *seen) {
	if s == nil || other == nil {
		return
	}
	for name := range other.names {
		s.names[name] = true
	}
	for i := range other.items {
		s.items[i] = true
	}
}

// node is the state for validating a value against one schema object.
type node struct {
	*checker
	keywords map[string]any
	base     string
	depth    int
	seen     *seen
}

func (c *checker) check(at location, v any, all *seen, depth int) error {
	if c.left--; c.left < 0 {
		return errTries
	}
	if depth == 0 {
		return errDeep
	}
	if allowed, ok := at.node.(bool); ok && !allowed {
		return jsonvalue.Errorf("the schema allows no value here")
	}
	keywords, ok := at.node.(map[string]any)
	if !ok {
		return nil
	}
	n := &node{checker: c, keywords: keywords, base: c.within(keywords, at.base), depth: depth, seen: all.fresh()}
	if keywords["unevaluatedProperties"] != nil || keywords["unevaluatedItems"] != nil {
		n.seen = newSeen()
	}
	if ref, ok := keywords["$ref"].(string); ok && c.refIgnoresSiblings {
		return n.ref(ref, v)
	}
	if err := n.all(v); err != nil {
		return err
	}
	all.add(n.seen)
	return nil
}

// all applies each keyword.
func (n *node) all(v any) (err error) {
	for _, apply := range []func(any) error{n.kind, n.value, n.refs, n.combined, n.conditional} {
		if err := apply(v); err != nil {
			return err
		}
	}
	switch v := v.(type) {
	case json.Number:
		return n.number(v)
	case string:
		return n.text(v)
	case []any:
		return n.list(v)
	case map[string]any:
		return n.object(v)
	}
	return nil
}

// sub validates a value, or a part of it, against a subschema.
func (n *node) sub(schema, v any, of *seen) error {
	return n.check(location{schema, n.base}, v, of, n.depth-1)
}

func hasType(v any, kind string) bool {
	switch v := v.(type) {
	case nil:
		return kind == "null"
	case bool:
		return kind == "boolean"
	case string:
		return kind == "string"
	case []any:
		return kind == "array"
	case map[string]any:
		return kind == "object"
	case json.Number:
		return kind == "number" || kind == "integer" && parseDecimal(v).isInteger()
	}
	return false
}

func (n *node) kind(v any) error {
	kinds, _ := n.keywords["type"].([]any)
	if one, ok := n.keywords["type"].(string); ok {
		kinds = []any{one}
	}
	var names []string
	for _, kind := range kinds {
		name, _ := kind.(string)
		if hasType(v, name) {
			return nil
		}
		names = append(names, name)
	}
	if len(names) == 0 {
		return nil
	}
	return jsonvalue.Mismatch(v, "type "+strings.Join(names, " or "))
}

func (n *node) value(v any) error {
	if want, ok := n.keywords["const"]; ok && canonical(want) != canonical(v) {
		return jsonvalue.Mismatch(v, jsonvalue.Brief(want))
	}
	allowed, ok := n.keywords["enum"].([]any)
	if !ok {
		return nil
	}
	var names []string
	text := canonical(v)
	for _, want := range allowed {
		if canonical(want) == text {
			return nil
		}
		names = append(names, jsonvalue.Brief(want))
	}
	return jsonvalue.Mismatch(v, jsonvalue.OneOf(names))
}

// refs follows references. A dynamic reference is resolved statically, to the first schema with that anchor. Referring schemas cannot override it.
func (n *node) refs(v any) error {
	for _, key := range []string{"$ref", "$dynamicRef", "$recursiveRef"} {
		if ref, ok := n.keywords[key].(string); ok {
			if err := n.ref(ref, v); err != nil {
				return err
			}
		}
	}
	return nil
}

func (n *node) ref(to string, v any) error {
	at, err := n.follow(to, n.base)
	if err != nil {
		return err
	}
	return n.check(at, v, n.seen, n.depth-1)
}

func (n *node) text(v string) error {
	length := utf8.RuneCountInString(v)
	if minimum := count(n.keywords["minLength"]); length < minimum {
		return jsonvalue.Mismatch(v, fmt.Sprintf("at least %d characters", minimum))
	}
	if maximum := count(n.keywords["maxLength"]); maximum >= 0 && length > maximum {
		return jsonvalue.Mismatch(v, fmt.Sprintf("at most %d characters", maximum))
	}
	pattern, ok := n.keywords["pattern"].(string)
	if !ok {
		return nil
	}
	if found, err := n.matches(pattern, v); err != nil || found {
		return err
	}
	return jsonvalue.Mismatch(v, "a string matching "+pattern)
}

func (n *node) number(v json.Number) error {
	value := parseDecimal(v)
	for _, limit := range []struct {
		key, exclusive, wanted string
		sign                   int
	}{{"minimum", "exclusiveMinimum", "at least", -1}, {"maximum", "exclusiveMaximum", "at most", 1}} {
		isExclusive, _ := n.keywords[limit.exclusive].(bool) // draft 4
		if at, ok := n.keywords[limit.key].(json.Number); ok {
			if c := value.compare(parseDecimal(at)); c == limit.sign || c == 0 && isExclusive {
				return jsonvalue.Mismatch(v, limit.wanted+" "+string(at))
			}
		}
		if at, ok := n.keywords[limit.exclusive].(json.Number); ok && value.compare(parseDecimal(at)) != -limit.sign {
			return jsonvalue.Mismatch(v, limit.wanted+" "+string(at)+" (exclusive)")
		}
	}
	of, ok := n.keywords["multipleOf"].(json.Number)
	if ok && !value.multipleOf(parseDecimal(of)) {
		return jsonvalue.Mismatch(v, "a multiple of "+string(of))
	}
	return nil
}
