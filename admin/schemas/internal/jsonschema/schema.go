// Package jsonschema validates records against JSON Schema, drafts 4 to 2020-12, for package schemas. As in the later drafts, it does not validate
// formats such as email, or the encoded content of strings.
//
// santhosh-tekuri/jsonschema compiles and evaluates the keywords. Given a whole schema, it takes unbounded time, cannot be canceled, and rejects the
// schema for a flaw in a part that a record does not use (see limits_test.go). It therefore gets one subschema at a time (compile.go), and calls this
// package for each nested subschema (check.go). It never sees a reference (references.go), so it cannot open a URL or file.
package jsonschema

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// Schema is a parsed JSON Schema. It is safe for concurrent use.
type Schema struct {
	root       *resource
	resources  map[string]*resource   // by ID and by reference name
	subschemas map[uintptr]*subschema // by the identity of the JSON object
	dynamic    bool                   // whether a reference can depend on the path by which validation reaches it

	// mu serializes validations, because subschemas are compiled on first use and the library passes no state to its extensions.
	mu  sync.Mutex
	run validation
	// patterns holds the compiled patterns by their text, and patternSteps is their total size.
	patterns     map[string]*pattern
	patternSteps int
}

// subschema is one JSON object of a schema.
type subschema struct {
	keywords map[string]any
	resource *resource

	// The compile method sets the remaining fields.
	compiled *jsonschema.Schema
	weight   int             // size in bytes of the keywords that each evaluation reads
	enum     map[string]bool // canonical forms of the allowed values, or nil
	enumText string          // the allowed values, for errors
}

// Parse parses a schema. references holds the schemas that it refers to, by reference name.
func Parse(text string, references map[string]string) (_ *Schema, err error) {
	s := &Schema{resources: map[string]*resource{}, subschemas: map[uintptr]*subschema{}, patterns: map[string]*pattern{}}
	if s.root, err = s.addDocument(text, defaultBase, ""); err != nil {
		return nil, fmt.Errorf("parse the JSON schema: %w", err)
	}
	for _, name := range slices.Sorted(maps.Keys(references)) {
		uri, _ := resolve(defaultBase, name)
		if _, err := s.addDocument(references[name], uri, s.root.draft); err != nil {
			return nil, fmt.Errorf("parse the JSON schema %s: %w", name, err)
		}
	}
	return s, nil
}
