package jsonschema

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path"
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

// explain converts the result of evaluating the guard's subschema for v to one error with a path.
func (g *guard) explain(result error, v any) error {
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
	case *kind.RefCycle:
		panic(abort{errDeep})
	case *kind.Schema, *kind.Reference, *kind.AllOf:
		return g.explain(e.Causes[0], v)
	case *kind.PropertyNames:
		return jsonvalue.In(k.Property, g.explain(e.Causes[0], k.Property))
	case *kind.Group:
		return g.explain(slices.MinFunc(e.Causes, func(a, b *jsonschema.ValidationError) int {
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
			best = jsonvalue.Deeper(best, g.explain(cause, v))
		}
		return best
	}
	return g.describe(e.ErrorKind, v)
}

// priority orders the errors of one subschema, because the library visits properties in random order.
func priority(e *jsonschema.ValidationError, v any) (rank int, name string) {
	switch k := e.ErrorKind.(type) {
	case *kind.Reference, *kind.AllOf, *kind.AnyOf, *kind.OneOf, *kind.Not:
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
func (g *guard) describe(keyword jsonschema.ErrorKind, v any) error {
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
	case *kind.MinItems:
		return jsonvalue.Errorf("expected at least %d items, got %d", k.Want, k.Got)
	case *kind.MaxItems:
		return jsonvalue.Errorf("expected at most %d items, got %d", k.Want, k.Got)
	case *kind.MinProperties:
		return jsonvalue.Errorf("expected at least %d properties, got %d", k.Want, k.Got)
	case *kind.MaxProperties:
		return jsonvalue.Errorf("expected at most %d properties, got %d", k.Want, k.Got)
	case *kind.Contains:
		return containsError(nil)
	case *kind.MinContains:
		return containsError(k.Got)
	case *kind.MaxContains:
		return containsError(k.Got)
	case *kind.Not:
		if g.inner.Not.Bool == nil {
			return jsonvalue.Errorf("the schema forbids the value %s", jsonvalue.Brief(v))
		}
		if name := path.Base(g.inner.Location); name == "additionalProperties" || name == "unevaluatedProperties" {
			return jsonvalue.Errorf("the schema does not allow this property")
		}
		return jsonvalue.Errorf("the schema allows no value here")
	}
	return jsonvalue.Mismatch(v, g.expected(keyword))
}

func containsError(matches []int) error {
	return jsonvalue.Errorf("%d items match the contains schema, which is outside the allowed range", len(matches))
}

// expected describes the values that a keyword accepts.
func (g *guard) expected(keyword jsonschema.ErrorKind) string {
	switch k := keyword.(type) {
	case *kind.Type:
		declared, _ := g.keywords["type"].([]any)
		slices.SortFunc(k.Want, func(a, b string) int { return slices.Index(declared, any(a)) - slices.Index(declared, any(b)) })
		return "type " + strings.Join(k.Want, " or ")
	case *kind.Const:
		return jsonvalue.Brief(k.Want)
	case *kind.Enum:
		var names []string
		for _, want := range k.Want {
			names = append(names, jsonvalue.Brief(want))
		}
		return jsonvalue.OneOf(names)
	case *kind.MinLength:
		return fmt.Sprintf("at least %d characters", k.Want)
	case *kind.MaxLength:
		return fmt.Sprintf("at most %d characters", k.Want)
	case *kind.Pattern:
		return fmt.Sprintf("a string matching %.1000s", k.Want)
	case *kind.Minimum:
		return "at least " + g.number("minimum")
	case *kind.Maximum:
		return "at most " + g.number("maximum")
	case *kind.ExclusiveMinimum:
		return "at least " + cmp.Or(g.number("exclusiveMinimum"), g.number("minimum")) + " (exclusive)"
	case *kind.ExclusiveMaximum:
		return "at most " + cmp.Or(g.number("exclusiveMaximum"), g.number("maximum")) + " (exclusive)"
	case *kind.MultipleOf:
		return "a multiple of " + g.number("multipleOf")
	}
	return "a value that matches the schema"
}

// number returns the value of a numeric keyword as the schema specifies it.
func (g *guard) number(keyword string) string {
	n, _ := g.keywords[keyword].(json.Number)
	return string(n)
}

// describeSchemaError reduces the violations of the metaschema, which the library prints as a tree, to one.
func describeSchemaError(err error) error {
	if missing, ok := errors.AsType[*jsonschema.LoadURLError](err); ok {
		return fmt.Errorf("schema reference %s cannot be resolved", strings.TrimPrefix(missing.URL, defaultBase))
	}
	invalid, ok := errors.AsType[*jsonschema.SchemaValidationError](err)
	if !ok {
		return err
	}
	e, ok := errors.AsType[*jsonschema.ValidationError](invalid.Err)
	if !ok {
		return err
	}
	for len(e.Causes) > 0 {
		e = e.Causes[0]
	}
	if name := strings.TrimSuffix(strings.TrimPrefix(invalid.URL, defaultBase), "#"); name != "" {
		return fmt.Errorf("%s: %w", name, e)
	}
	return e
}
