package avro

import (
	"fmt"
	"strings"

	"kvorum/admin/schemas/internal/jsonvalue"
)

// typeName returns the name that identifies a union branch in Avro's JSON encoding.
func (s *Schema) typeName() string {
	if s.name != "" {
		return s.name
	}
	switch s.kind {
	case kindArray:
		return "array"
	case kindMap:
		return "map"
	}
	for name, k := range primitives {
		if k == s.kind {
			return name
		}
	}
	return "union"
}

// expected describes a valid value of the schema, for error messages.
func (s *Schema) expected() string {
	switch {
	case s.kind == kindUnion:
		var names []string
		for _, branch := range s.of {
			names = append(names, branch.typeName())
		}
		return jsonvalue.OneOf(names)
	case s.kind == kindEnum:
		return jsonvalue.OneOf(s.symbols)
	case s.kind == kindRecord:
		return "an object for " + s.name
	case s.kind == kindArray:
		return "a list"
	case s.kind == kindMap:
		return "an object"
	case s.logical == "decimal" && s.precision > 0:
		return fmt.Sprintf("a decimal with precision %d and scale %d", s.precision, s.scale)
	case s.logical == "decimal":
		return fmt.Sprintf("a decimal with scale %d", s.scale)
	case s.logical == uuid:
		return "a UUID such as " + uuidExample
	case s.kind == kindFixed:
		return fmt.Sprintf("%d bytes", s.size)
	}
	if u, timed := units[s.logical]; timed {
		return "a " + s.logical + " such as " + u.example()
	}
	return strings.Replace("a "+s.typeName(), "a int", "an int", 1)
}

// union encodes a value with the branch that the value names, or else with the first branch that matches.
func (e *encoder) union(s *Schema, v any, depth int) error {
	var best error
	try := func(i int, v any) bool {
		before := len(e.data)
		e.long(int64(i))
		err := e.value(s.of[i], v, depth-1)
		if err == nil {
			return true
		}
		e.data = e.data[:before]
		if s.of[i].kind != kindNull {
			best = jsonvalue.Deeper(best, err)
		}
		return false
	}
	if i, inner := s.named(v); i >= 0 && !e.inDefault && try(i, inner) {
		return nil
	}
	for rank := range ranks {
		for i, branch := range s.of {
			if (e.inDefault && rank == 0 || !e.inDefault && branch.rank(v) == rank) && try(i, v) {
				return nil
			}
		}
	}
	if fit, ok := best.(*jsonvalue.Error); best == nil || ok && fit.Depth() == 0 && len(s.of) != 2 { // No branch has the value's type.
		return jsonvalue.Mismatch(v, s.expected())
	}
	return best
}

// named returns the branch that {"TYPE": value} selects by full name or by suffix, or -1 if there is none.
func (s *Schema) named(v any) (found int, inner any) {
	object, _ := v.(map[string]any)
	if found = -1; len(object) != 1 {
		return found, nil
	}
	for name, value := range object {
		inner = value
		for i, branch := range s.of {
			full := branch.typeName()
			if full == name {
				return i, inner
			}
			if found < 0 && strings.HasSuffix(full, "."+name) {
				found = i
			}
		}
	}
	return found, inner
}

// ranks is the number of distinct values that rank returns.
const ranks = 3

// rank orders branches so that those which would accept a value but lose information are tried last. A JSON string prefers string to bytes. A JSON
// number prefers an integer type, then double, then float. The string "NaN" prefers string to a numeric type.
func (s *Schema) rank(v any) int {
	_, isText := v.(string)
	switch {
	case isText && (s.kind == kindBytes || s.kind == kindFixed), s.kind == kindDouble:
		return 1
	case s.kind == kindFloat:
		return 2
	}
	return 0
}
