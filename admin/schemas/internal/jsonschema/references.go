package jsonschema

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"kvorum/admin/schemas/internal/jsonvalue"
)

const (
	// defaultBase is the URI of a schema that has no ID.
	defaultBase = "schema:///"
	// An ID of more than maxIDBytes is ignored, because each relative ID below it would hold a copy.
	maxIDBytes = 2048
)

// draftName finds the draft in $schema, whose URI has many variations in practice.
var draftName = regexp.MustCompile(`draft-0[467]|2019-09|2020-12`)

// resource is a document, or a subschema that has an ID.
type resource struct {
	node  any
	uri   string
	draft string // a match of draftName; empty means draft 7, as in Confluent's serializers
	// anchors holds subschemas by anchor name. In dynamicAnchors, the empty name stands for $recursiveAnchor.
	anchors, dynamicAnchors map[string]any
}

// ignoresSiblings reports whether a subschema has a $ref that overrides its other keywords, as in the drafts before 2019-09.
func (r *resource) ignoresSiblings(keywords map[string]any) bool {
	_, ok := keywords["$ref"].(string)
	return ok && r.draft != "2019-09" && r.draft != "2020-12"
}

func (s *Schema) addResource(node any, uri, draft string) *resource {
	r := &resource{node, uri, draft, map[string]any{}, map[string]any{}}
	s.resources[uri] = cmp.Or(s.resources[uri], r) // Schema generators repeat IDs.
	return r
}

func (s *Schema) addDocument(text, uri, draft string) (*resource, error) {
	document, err := jsonvalue.Parse([]byte(text))
	if err != nil {
		return nil, err
	}
	keywords, ok := clampNumbers(document).(map[string]any)
	if !ok && document != true && document != false {
		return nil, fmt.Errorf("%s is not a JSON schema", jsonvalue.Brief(document))
	}
	declared, _ := keywords["$schema"].(string)
	r := s.addResource(document, uri, cmp.Or(draftName.FindString(declared), draft))
	s.index(document, r)
	if ok { // The name and the ID of a document have the same anchors.
		*r = *s.subschemas[identity(document)].resource
	}
	return r, nil
}

// index records the subschemas in node. The JSON parser has already limited the nesting.
func (s *Schema) index(node any, r *resource) {
	switch v := node.(type) {
	case []any:
		for _, item := range v {
			s.index(item, r)
		}
	case map[string]any:
		r = s.addNames(v, r)
		s.subschemas[identity(v)] = &subschema{keywords: v, resource: r}
		for _, key := range slices.Sorted(maps.Keys(v)) {
			switch key {
			case "enum", "const", "default", "examples":
			case "properties", "patternProperties", "$defs", "definitions", "dependentSchemas", "dependencies":
				members, _ := v[key].(map[string]any)
				for _, name := range slices.Sorted(maps.Keys(members)) {
					s.index(members[name], r)
				}
			default: // A reference can also point into an unknown keyword.
				s.index(v[key], r)
			}
		}
	}
}

// addNames records the ID and the anchors of a subschema, and returns the resource that the subschema belongs to.
func (s *Schema) addNames(v map[string]any, r *resource) *resource {
	id, _ := v["$id"].(string)
	if r.draft == "draft-04" {
		id, _ = v["id"].(string)
	}
	uri, anchor := resolve(r.uri, id)
	if uri != r.uri && len(uri) <= maxIDBytes && !r.ignoresSiblings(v) {
		r = s.addResource(v, uri, r.draft)
	}
	for _, name := range []any{anchor, v["$anchor"], v["$dynamicAnchor"]} {
		if name, _ := name.(string); name != "" {
			r.anchors[name] = v
		}
	}
	if name, ok := v["$dynamicAnchor"].(string); ok || v["$recursiveAnchor"] == true && identity(v) == identity(r.node) {
		r.dynamicAnchors[name], s.dynamic = v, true
	}
	return r
}

// resolve returns the absolute URI and the unescaped fragment of a reference.
func resolve(base, ref string) (uri, fragment string) {
	uri, fragment, _ = strings.Cut(ref, "#")
	if unescaped, err := url.PathUnescape(fragment); err == nil {
		fragment = unescaped
	}
	if uri == "" {
		return base, fragment
	}
	if from, err := url.Parse(base); err == nil {
		if to, err := from.Parse(uri); err == nil {
			uri = to.String()
		}
	}
	return uri, fragment
}

// follow returns a guard for the target of a reference in r.
func (s *Schema) follow(r *resource, keyword, ref string) *guard {
	g := &guard{schema: s, keyword: keyword, ref: ref}
	uri, fragment := resolve(r.uri, ref)
	if uri != r.uri {
		name, _ := resolve(defaultBase, ref) // A reference name matches regardless of the base URI.
		if r = cmp.Or(s.resources[uri], s.resources[name]); r == nil {
			return g
		}
	}
	g.anchor, g.dynamic = fragment, keyword != "$ref" && r.dynamicAnchors[fragment] != nil
	if g.node = r.anchors[fragment]; g.node != nil || fragment != "" && fragment[0] != '/' {
		return g
	}
	g.node = r.node
	for _, step := range strings.Split(fragment, "/")[1:] {
		object, _ := g.node.(map[string]any)
		list, _ := g.node.([]any)
		g.node = object[strings.ReplaceAll(strings.ReplaceAll(step, "~1", "/"), "~0", "~")]
		if i, err := strconv.Atoi(step); err == nil && i >= 0 && i < len(list) {
			g.node = list[i]
		}
	}
	return g
}
