// Package jsonschema validates records against JSON Schema, drafts 4 to 2020-12, for package schemas. As in the later drafts, it does not validate
// formats such as email, or the encoded content of strings.
//
// santhosh-tekuri/jsonschema evaluates the keywords. It has no limits and cannot be canceled, and schemas and values are untrusted. This package
// therefore checks documents before the library compiles them (document.go), and puts a guard around each compiled subschema (check.go). The library
// has no loader, so it never opens a URL or file that a schema names.
package jsonschema

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// Schema is a parsed JSON Schema. It is safe for concurrent use.
type Schema struct {
	root    *jsonschema.Schema
	dynamic bool // whether a reference depends on the path by which validation reaches it
	timeout time.Duration

	// mu serializes validations, because the library passes no state to the guards.
	mu  sync.Mutex
	run validation
}

// defaultBase is the URI of a schema that has no ID.
const defaultBase = "schema:///"

// compiler holds the state of Parse.
type compiler struct {
	schema   *Schema
	deadline time.Time
	draft    *jsonschema.Draft // the draft of the main schema, which is the default for references
	// resources holds the documents, and the subschemas that have an ID, by URI.
	resources map[string]any
	ids       map[string]bool  // IDs in the current document
	literals  map[uintptr]bool // objects inside enum and const, which are not prepared for use as schemas
	size      int              // number of subschemas
	guards    map[*jsonschema.Schema]*guard

	pointerBytes int // total length of the JSON pointers
	tooLarge     bool
}

// Parse parses a schema. references holds the schemas that it refers to, by reference name.
func Parse(text string, references map[string]string) (*Schema, error) {
	c := &compiler{
		schema: &Schema{timeout: timeout}, deadline: time.Now().Add(timeout),
		draft:     jsonschema.Draft7, // as in Confluent's serializers
		resources: map[string]any{}, literals: map[uintptr]bool{}, guards: map[*jsonschema.Schema]*guard{},
	}
	if err := c.addDocument(text, defaultBase); err != nil {
		return nil, fmt.Errorf("parse the JSON schema: %w", err)
	}
	c.draft = draftOf(c.resources[defaultBase], c.draft)
	for _, name := range slices.Sorted(maps.Keys(references)) {
		if err := c.addDocument(references[name], strings.TrimSuffix(resolve(defaultBase, name), "#")); err != nil {
			return nil, fmt.Errorf("parse the JSON schema %s: %w", name, err)
		}
	}
	if err := c.compile(); err != nil {
		return nil, fmt.Errorf("invalid JSON schema: %w", describeSchemaError(err))
	}
	return c.schema, nil
}

func (c *compiler) compile() (err error) {
	library := jsonschema.NewCompiler()
	library.UseLoader(nil) // The default loader reads files.
	library.UseRegexpEngine(c.schema.compilePattern)
	library.AssertVocabs()
	library.RegisterVocabulary(&jsonschema.Vocabulary{
		URL: "urn:kvorum:guard", Compile: c.addGuard, Subschemas: []jsonschema.SchemaPath{{jsonschema.Prop("$defs"), jsonschema.AllProp{}}},
	})
	for uri, document := range c.resources {
		// This fails only if the URI is invalid or belongs to a built-in metaschema. A reference to it then fails or uses the metaschema.
		_ = library.AddResource(uri, document)
	}
	if c.schema.root, err = library.Compile(defaultBase); err != nil {
		return err
	}
	for s, g := range c.guards {
		g.wrap(s)
	}
	return nil
}

// addGuard is called by the library after it has compiled the keywords of a subschema.
func (c *compiler) addGuard(ctx *jsonschema.CompilerContext, keywords map[string]any) (_ jsonschema.SchemaExt, err error) {
	s := ctx.Enqueue(nil)
	if time.Now().After(c.deadline) {
		return nil, errTimeout
	}
	if c.literals[identity(keywords)] {
		return nil, fmt.Errorf("the reference to %s points to a value instead of a schema", s.Location)
	}
	if s.MultipleOf != nil && s.MultipleOf.Sign() == 0 { // The library does not check every subschema against the metaschema.
		return nil, errors.New("multipleOf must not be 0")
	}
	g := &guard{schema: c.schema, keywords: keywords, unique: s.UniqueItems}
	c.guards[s], s.Format, s.UniqueItems = g, nil, false
	c.schema.dynamic = c.schema.dynamic || s.DynamicRef != nil || s.RecursiveRef != nil
	if values, ok := keywords[enumKeyword].(enumValues); ok && s.Enum != nil {
		s.Enum.Values = values
	}
	ref, ok := keywords[refKeyword].(reference)
	if !ok {
		return nil, nil
	}
	if s.DraftVersion < 2019 { // These drafts ignore the keywords next to $ref, but the library applies const.
		s.Const = nil
	}
	// The second URI finds a reference by name, regardless of the base URI.
	for _, uri := range []string{ref.uri, resolve(defaultBase, ref.text)} {
		s.Ref, err = ctx.EnqueueRef(uri)
		if _, missing := errors.AsType[*jsonschema.LoadURLError](err); !missing {
			return nil, err
		}
	}
	g.unusable = fmt.Errorf("schema reference %s cannot be resolved", ref.text)
	return nil, nil
}

// unicodeEscape matches the \uXXXX escapes of JavaScript regular expressions.
var unicodeEscape = regexp.MustCompile(`\\u([0-9a-fA-F]{4})`)

// pattern is a regular expression that is compiled on first use. If Go does not support it, only the values that it applies to fail.
type pattern struct {
	text     string
	compiled func() (*regexp.Regexp, error)
	run      *validation
}

func (s *Schema) compilePattern(text string) (jsonschema.Regexp, error) {
	compile := func() (*regexp.Regexp, error) { return regexp.Compile(unicodeEscape.ReplaceAllString(text, `\x{$1}`)) }
	return &pattern{text, sync.OnceValues(compile), &s.run}, nil
}

// String returns the pattern as the schema specifies it.
func (p *pattern) String() string { return p.text }

// MatchString reports whether text contains a match.
func (p *pattern) MatchString(text string) bool {
	p.run.checkDeadline()
	re, err := p.compiled()
	if err != nil {
		panic(abort{fmt.Errorf("unsupported pattern %q in the schema: %w", p.text, err)})
	}
	return re.MatchString(text)
}
