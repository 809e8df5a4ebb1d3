package jsonschema

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"

	"kvorum/admin/schemas/internal/jsonvalue"
)

// failure passes the error of a guard through the library to the enclosing guard.
type failure struct {
	kind.Group // implements jsonschema.ErrorKind
	err        error
	nested     bool   // whether the error is about a part of the enclosing guard's value
	step       string // the name or index of that part
}

// omitted replaces the failures beyond maxFailures.
var omitted = &jsonschema.ValidationError{}

// explain converts the result of evaluating the subschema for v to one error with a path.
func (s *subschema) explain(result error, v any) error {
	e, failed := errors.AsType[*jsonschema.ValidationError](result)
	if !failed {
		return nil
	}
	switch k := e.ErrorKind.(type) {
	case *failure:
		if !k.nested {
			return k.err
		}
		if _, list := v.([]any); list {
			i, _ := strconv.Atoi(k.step)
			return jsonvalue.At(i, k.err)
		}
		return jsonvalue.In(k.step, k.err)
	case *kind.Schema, *kind.AllOf:
		return s.explain(e.Causes[0], v)
	case *kind.PropertyNames:
		return jsonvalue.In(k.Property, s.explain(e.Causes[0], k.Property))
	case *kind.Group:
		return s.explain(slices.MinFunc(e.Causes, func(a, b *jsonschema.ValidationError) int {
			rankA, nameA := priority(a, v)
			rankB, nameB := priority(b, v)
			return cmp.Or(rankA-rankB, strings.Compare(nameA, nameB))
		}), v)
	case *kind.AnyOf, *kind.OneOf:
		if len(e.Causes) == 0 {
			return jsonvalue.Errorf("the value matches 2 schemas of oneOf or more, but must match exactly one")
		}
		var best error
		for _, cause := range e.Causes {
			best = jsonvalue.Deeper(best, s.explain(cause, v))
		}
		return best
	}
	return s.describe(e.ErrorKind, v)
}

// priority orders the errors of one subschema, because the library visits properties in random order.
func priority(e *jsonschema.ValidationError, v any) (rank int, name string) {
	switch k := e.ErrorKind.(type) {
	case *kind.AllOf, *kind.AnyOf, *kind.OneOf, *kind.Not:
		return 0, ""
	case *failure:
		if !k.nested {
			return 1, k.err.Error()
		}
		if _, list := v.([]any); list {
			return 2, ""
		}
		return 3, k.step
	case *kind.PropertyNames:
		return 3, k.Property
	case *kind.Dependency:
		return 4, k.Prop
	case *kind.DependentRequired:
		return 4, k.Prop
	case nil:
		return 5, ""
	}
	return 2, ""
}

// describe returns the error for a keyword that failed.
func (s *subschema) describe(keyword jsonschema.ErrorKind, v any) error {
	missing := func(names []string) error {
		return jsonvalue.In(names[0], jsonvalue.Errorf("missing required property"))
	}
	switch k := keyword.(type) {
	case *kind.Required:
		return missing(k.Missing)
	case *kind.Dependency:
		return missing(k.Missing)
	case *kind.DependentRequired:
		return missing(k.Missing)
	case *kind.Contains:
		return containsError(nil)
	case *kind.MinContains:
		return containsError(k.Got)
	case *kind.MaxContains:
		return containsError(k.Got)
	case *kind.Not:
		return jsonvalue.Errorf("the schema forbids the value %s", jsonvalue.Brief(v))
	case *kind.Type:
		declared, _ := s.keywords["type"].([]any)
		slices.SortFunc(k.Want, func(a, b string) int { return slices.Index(declared, any(a)) - slices.Index(declared, any(b)) })
		return jsonvalue.Mismatch(v, "type "+strings.Join(k.Want, " or "))
	case *kind.Const:
		return jsonvalue.Mismatch(v, jsonvalue.Brief(k.Want))
	case nil: // The library omits the reason if it needs only the result.
		return jsonvalue.Errorf("the value does not match the schema")
	case *kind.MinItems, *kind.MaxItems, *kind.MinProperties, *kind.MaxProperties:
		v = json.Number(strconv.Itoa(reflect.ValueOf(v).Len()))
	}
	name := strings.Join(keyword.KeywordPath(), "/")
	limit := s.keywords[name]
	if limit == true { // In draft 4, exclusiveMinimum and exclusiveMaximum are flags.
		limit = s.keywords[strings.ToLower(strings.TrimPrefix(name, "exclusive"))]
	}
	return jsonvalue.Mismatch(v, fmt.Sprintf(cmp.Or(expectations[name], name+" %v"), limit))
}

// expectations describes the values that each keyword accepts. The library's messages round numbers and quote strings of any length.
var expectations = map[string]string{
	"minItems": "at least %v items", "maxItems": "at most %v items",
	"minProperties": "at least %v properties", "maxProperties": "at most %v properties",
	"minLength": "at least %v characters", "maxLength": "at most %v characters",
	"minimum": "at least %v", "maximum": "at most %v",
	"exclusiveMinimum": "at least %v (exclusive)", "exclusiveMaximum": "at most %v (exclusive)",
	"multipleOf": "a multiple of %v", "pattern": "a string matching %.1000s",
}

func containsError(matches []int) error {
	return jsonvalue.Errorf("%d items match the contains schema, which is outside the allowed range", len(matches))
}
