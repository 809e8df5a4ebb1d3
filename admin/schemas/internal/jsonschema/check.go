package jsonschema

import (
	"errors"
	"fmt"
	"slices"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"kvorum/admin/schemas/internal/jsonvalue"
)

const (
	// maxDepth limits the nesting of subschemas during validation.
	maxDepth = 2000
	// Validating a value evaluates at most maxTries subschemas, plus triesPerByte for each byte of JSON.
	maxTries, triesPerByte = 1 << 20, 20
	// The budget is counted in bytes read, so that large values and keywords cost more. An evaluation costs tryBytes, and an item costs itemBytes.
	tryBytes, itemBytes = 256, 16
	// maxFailures limits the failures that are retained for the parts of one value.
	maxFailures = 1000
	// A successful evaluation is cached if it took more than minCachedTries.
	minCachedTries = 32
)

var (
	errDeep  = errors.New("the schema or the value is nested too deeply")
	errTries = errors.New("the schema has too many alternatives to evaluate")
)

// abort is the panic value that stops the library. An ordinary error would only fail one alternative.
type abort struct{ err error }

// validation is the state of one call to Check.
type validation struct {
	left  int64 // remaining budget
	frame frame
	// valid caches successes. The library continues after a keyword fails, so it descends into a value once for each branch of a oneOf.
	valid map[evaluation]bool
}

// frame describes the evaluation of the current subschema.
type frame struct {
	depth    int // nesting of subschemas
	level    int // nesting of the value
	failures int
	active   []*subschema // the subschemas that are being evaluated for this value
	scope    []*resource  // the resources with dynamic anchors that validation has entered, outermost first
	// unusable is set if the subschema has an unsupported pattern or an unresolved reference. The subschema then fails, but another alternative can match.
	unusable error
	// negated is set below not, if and contains. A failure can make the value valid there, so an unusable subschema also makes its parent unusable.
	negated bool
}

type evaluation struct {
	guard *guard
	value uintptr
}

// Check validates JSON text against the schema. An error includes the path of the invalid value and the reason.
func (s *Schema) Check(text []byte) (err error) {
	v, err := jsonvalue.Parse(text)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.run = validation{left: tryBytes * int64(maxTries+triesPerByte*len(text)), valid: map[evaluation]bool{}}
	defer func() {
		switch p := recover().(type) {
		case nil:
		case abort:
			err = p.err
		default:
			panic(p)
		}
	}()
	root := jsonschema.Schema{Extensions: []jsonschema.SchemaExt{&guard{schema: s, node: s.root.node}}}
	return new(subschema).explain(root.Validate(clampNumbers(v)), v)
}

func (r *validation) spend(bytes int) {
	if r.left -= int64(bytes); r.left < 0 {
		panic(abort{errTries})
	}
}

// guard evaluates a nested or referenced subschema within the limits. It reduces the library's tree of errors, which can grow exponentially, to one
// error.
type guard struct {
	schema      *Schema
	keyword     string // the keyword that applies the subschema
	node        any    // the subschema as JSON
	ref, anchor string // the reference and its fragment, if any
	dynamic     bool   // whether an outer resource can override the anchor
}

// Validate implements jsonschema.SchemaExt.
func (g *guard) Validate(ctx *jsonschema.ValidatorContext, v any) {
	run, path := &g.schema.run, ctx.ValueLocation()
	run.spend(tryBytes + shallowSize(v) + run.frame.depth)
	if run.frame.depth >= maxDepth {
		panic(abort{errDeep})
	}
	parent, before, key := run.frame, run.left, evaluation{g, identity(v)}
	// If the parent evaluates the same value, it also needs the evaluated properties, which the cache does not hold.
	nested := len(path) > parent.level
	cacheable := nested && key.value != 0 && !g.schema.dynamic
	if cacheable && run.valid[key] {
		return
	}
	negated := parent.negated || g.keyword == "not" || g.keyword == "if" || g.keyword == "contains"
	run.frame = frame{depth: parent.depth + 1, level: len(path), scope: parent.scope, negated: negated}
	if !nested && g.keyword != "propertyNames" {
		run.frame.active = parent.active
	}
	err := g.evaluate(ctx, v)
	if run.frame.unusable != nil {
		if err = run.frame.unusable; negated {
			parent.unusable = err
		}
	}
	run.frame = parent
	switch {
	case err == nil:
		if cacheable && before-run.left > minCachedTries*tryBytes {
			run.valid[key] = true
		}
	case !nested:
		ctx.AddErr(&jsonschema.ValidationError{ErrorKind: &failure{err: err}})
	case parent.failures < maxFailures:
		run.frame.failures++
		ctx.AddErr(&jsonschema.ValidationError{ErrorKind: &failure{err: err, nested: true, step: path[len(path)-1]}})
	default:
		ctx.AddErr(omitted)
	}
}

func (g *guard) evaluate(ctx *jsonschema.ValidatorContext, v any) error {
	run, node := &g.schema.run, g.node
	if i := slices.IndexFunc(run.frame.scope, func(r *resource) bool { return g.dynamic && r.dynamicAnchors[g.anchor] != nil }); i >= 0 {
		node = run.frame.scope[i].dynamicAnchors[g.anchor]
	}
	sub := g.schema.subschemas[identity(node)]
	switch {
	case node == false && (g.keyword == "additionalProperties" || g.keyword == "unevaluatedProperties"):
		return jsonvalue.Errorf("the schema does not allow this property")
	case node == false:
		return jsonvalue.Errorf("the schema allows no value here")
	case sub == nil:
		if g.ref != "" && node != true {
			run.frame.unusable = fmt.Errorf("schema reference %.1000s cannot be resolved", g.ref)
		}
		return nil
	case slices.Contains(run.frame.active, sub): // The library panics if it finds a cycle through an extension.
		run.frame.unusable = errDeep
		return nil
	case sub.compiled == nil:
		if err := g.schema.compile(sub); err != nil {
			panic(abort{fmt.Errorf("invalid JSON schema: %w", err)})
		}
	}
	if len(sub.resource.dynamicAnchors) > 0 {
		run.frame.scope = append(run.frame.scope, sub.resource)
	}
	run.frame.active = append(run.frame.active, sub)
	run.spend(sub.weight)
	if name, ok := sub.keywords["type"].(string); ok && sub.compiled.Types == nil { // The library ignores a misspelled type.
		return jsonvalue.Mismatch(v, "type "+name)
	}
	if err := sub.explain(ctx.Validate(sub.compiled, v, nil), v); err != nil {
		return err
	}
	// The library compares each value with every member of an enum, which takes quadratic time for a list of values.
	if sub.enum != nil && !sub.enum[run.canonical(v)] {
		return jsonvalue.Mismatch(v, sub.enumText)
	}
	if items, ok := v.([]any); ok && sub.keywords["uniqueItems"] == true {
		return run.checkUnique(items)
	}
	return nil
}
