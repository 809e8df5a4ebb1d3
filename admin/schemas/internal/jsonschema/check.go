package jsonschema

import (
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"kvorum/admin/schemas/internal/jsonvalue"
)

const (
	// maxDepth limits the nesting of subschemas during validation.
	maxDepth = 2000
	// Validating a value evaluates at most maxTries subschemas, plus triesPerByte for each byte of JSON.
	maxTries, triesPerByte = 1 << 20, 20
	// timeout limits compilation and validation if the individual steps are slow.
	timeout = 10 * time.Second
	// maxFailures limits the failures that are retained for the parts of one value.
	maxFailures = 1000
	// A successful evaluation is cached if it took more than minCachedTries.
	minCachedTries = 32
)

var (
	errDeep    = errors.New("the schema or the value is nested too deeply")
	errTries   = errors.New("the schema has too many alternatives to evaluate")
	errTimeout = fmt.Errorf("evaluating the schema takes more than %v", timeout)
)

// abort is the panic value that stops the library. An ordinary error would only fail one alternative.
type abort struct{ err error }

// validation is the state of one call to Check.
type validation struct {
	deadline time.Time
	left     int // remaining budget of subschemas to evaluate
	frame    frame
	// valid caches successes. The library continues after a keyword fails, so it descends into a value once for each branch of a oneOf.
	valid map[evaluation]bool
}

// frame describes the evaluation of the current subschema.
type frame struct {
	depth    int // nesting of subschemas
	level    int // nesting of the value
	failures int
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
	s.run = validation{deadline: time.Now().Add(s.timeout), left: maxTries + triesPerByte*len(text), valid: map[evaluation]bool{}}
	defer func() {
		switch p := recover().(type) {
		case nil:
		case abort:
			err = p.err
		default:
			panic(p)
		}
	}()
	return new(guard).explain(s.root.Validate(clampNumbers(v)), v)
}

func (r *validation) checkDeadline() {
	if time.Until(r.deadline) < 0 {
		panic(abort{errTimeout})
	}
}

// guard evaluates one subschema within the limits. It reduces the library's tree of errors, which can grow exponentially, to one error.
type guard struct {
	schema   *Schema
	inner    jsonschema.Schema
	keywords map[string]any
	unique   bool  // the uniqueItems keyword
	unusable error // set if the subschema refers to a missing document
}

// wrap moves the keywords of s into the guard, and makes the guard the only keyword of s. The unexported fields remain, for dynamic references.
func (g *guard) wrap(s *jsonschema.Schema) {
	g.inner = *s
	for _, field := range reflect.ValueOf(s).Elem().Fields() {
		if field.CanSet() {
			field.SetZero()
		}
	}
	s.DraftVersion, s.Location, s.RecursiveAnchor, s.DynamicAnchor = g.inner.DraftVersion, g.inner.Location, g.inner.RecursiveAnchor, g.inner.DynamicAnchor
	s.Extensions = []jsonschema.SchemaExt{g}
}

// Validate implements jsonschema.SchemaExt.
func (g *guard) Validate(ctx *jsonschema.ValidatorContext, v any) {
	run, path := &g.schema.run, ctx.ValueLocation()
	run.checkDeadline()
	switch run.left--; {
	case run.left < 0:
		panic(abort{errTries})
	case run.frame.depth >= maxDepth:
		panic(abort{errDeep})
	case g.unusable != nil:
		panic(abort{g.unusable})
	}
	parent, before, key := run.frame, run.left, evaluation{g, identity(v)}
	// If the parent evaluates the same value, it also needs the evaluated properties, which the cache does not hold.
	nested := len(path) > parent.level
	cacheable := nested && key.value != 0 && !g.schema.dynamic
	if cacheable && run.valid[key] {
		return
	}
	run.frame = frame{depth: parent.depth + 1, level: len(path)}
	err := g.explain(ctx.Validate(&g.inner, v, nil), v)
	run.frame = parent
	if items, ok := v.([]any); ok && g.unique && err == nil {
		err = checkUnique(items)
	}
	switch {
	case err == nil:
		if cacheable && before-run.left > minCachedTries {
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
