package jsonschema

import (
	"encoding/json"
	"fmt"
	"regexp"
	"regexp/syntax"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"kvorum/admin/schemas/internal/jsonvalue"
	"kvorum/internal/bounded/regex"
)

const (
	// location is the name under which a subschema is compiled. It is never opened. The library does not check documents with this host against the
	// metaschema, which registered schemas often violate. It then ignores the keywords that have a value of the wrong type.
	location = "https://json-schema.org/kvorum"
	// guardKeyword is the extension keyword that holds a *guard.
	guardKeyword = "kvorum:guard"
)

// compile compiles the keywords of one subschema.
func (s *Schema) compile(sub *subschema) (err error) {
	library := jsonschema.NewCompiler()
	library.DefaultDraft(jsonschema.Draft2020)
	library.UseLoader(nil) // The default loader reads files.
	library.UseRegexpEngine(s.compilePattern)
	library.AssertVocabs()
	library.RegisterVocabulary(&jsonschema.Vocabulary{
		URL: guardKeyword,
		Compile: func(_ *jsonschema.CompilerContext, keywords map[string]any) (jsonschema.SchemaExt, error) {
			g, _ := keywords[guardKeyword].(jsonschema.SchemaExt)
			return g, nil
		},
	})
	if err := library.AddResource(location, s.translate(sub)); err != nil {
		return err
	}
	if values, ok := sub.keywords["enum"].([]any); ok {
		sub.enum = map[string]bool{}
		names := make([]string, len(values))
		for i, v := range values {
			sub.enum[string(appendCanonical(nil, v))], names[i] = true, jsonvalue.Brief(v)
		}
		sub.enumText = jsonvalue.OneOf(names)
	}
	if sub.compiled, err = library.Compile(location); err == nil && sub.compiled.MultipleOf != nil && sub.compiled.MultipleOf.Sign() == 0 {
		sub.compiled.MultipleOf = nil // The library would divide by zero.
	}
	return err
}

// translate returns a subschema in draft 2020-12, with guards in place of nested subschemas and references. It accepts the keywords of all drafts,
// because many schemas declare no draft or the wrong one.
func (s *Schema) translate(sub *subschema) map[string]any {
	if sub.resource.ignoresSiblings(sub.keywords) {
		sub.keywords = map[string]any{"$ref": sub.keywords["$ref"]}
	}
	to, guards := map[string]any{}, 0
	guarded := func(keyword string, node any) any {
		guards++
		s.run.spend(guards / 4) // The library's compile time is quadratic in the number of nested subschemas.
		return map[string]any{guardKeyword: &guard{schema: s, keyword: keyword, node: node}}
	}
	sub.weight = 0
	for key, value := range sub.keywords {
		switch key {
		case "minLength", "maxLength", "minItems", "maxItems", "minProperties", "maxProperties", "minContains", "maxContains":
			number, _ := value.(json.Number)
			if n, ok := jsonvalue.Int(number, 32); ok && n >= 0 { // The library truncates huge limits.
				to[key] = value
			}
		case "type", "const", "required", "dependentRequired", "pattern", "multipleOf", "minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum":
			to[key] = value
			sub.weight += len(appendCanonical(nil, value))
		case "not", "if", "then", "else", "items", "contains", "propertyNames", "additionalProperties", "unevaluatedProperties", "unevaluatedItems",
			"allOf", "anyOf", "oneOf", "prefixItems":
			if list, ok := value.([]any); !ok {
				to[key] = guarded(key, value)
			} else if key == "items" || key == "prefixItems" || key == "allOf" || key == "anyOf" || key == "oneOf" {
				all := make([]any, len(list))
				for i := range list {
					all[i] = guarded(key, list[i])
				}
				to[key] = all
			}
		case "properties", "patternProperties", "dependentSchemas", "dependencies":
			members, _ := value.(map[string]any)
			all := map[string]any{}
			for name, member := range members {
				all[name] = guarded(key, member)
				names, ok := member.([]any)
				if ok && key == "dependencies" {
					all[name] = names
				}
				if key != "properties" {
					sub.weight += itemBytes * (1 + len(names))
				}
			}
			to[key] = all
		}
	}
	if tuple, ok := to["items"].([]any); ok {
		to["prefixItems"] = tuple
		if delete(to, "items"); sub.keywords["additionalItems"] != nil {
			to["items"] = guarded("items", sub.keywords["additionalItems"])
		}
	}
	for _, key := range []string{"$ref", "$dynamicRef", "$recursiveRef"} {
		if ref, ok := sub.keywords[key].(string); ok {
			all, _ := to["allOf"].([]any)
			to["allOf"] = append([]any{map[string]any{guardKeyword: s.follow(sub.resource, key, ref)}}, all...)
		}
	}
	return to
}

// unicodeEscape matches the \uXXXX escapes of JavaScript regular expressions.
var unicodeEscape = regexp.MustCompile(`\\u([0-9a-fA-F]{4})`)

// pattern is a regular expression. If Go does not support it, only the values that it applies to fail.
type pattern struct {
	text     string
	compiled *regexp.Regexp
	err      error
	run      *validation
}

// maxPatternSteps limits all distinct patterns of a schema to about 200 MiB. It is enough for 20,000 patterns with 100 characters each.
const maxPatternSteps = 1 << 21

func (s *Schema) compilePattern(text string) (jsonschema.Regexp, error) {
	p := s.patterns[text]
	if p == nil {
		p = &pattern{text: text, run: &s.run}
		if p.compiled, p.err = s.compileWithinLimit(unicodeEscape.ReplaceAllString(text, `\x{$1}`)); p.err != nil {
			p.err = fmt.Errorf("unsupported pattern %.200q in the schema: %w", text, p.err)
		}
		s.patterns[text] = p
	}
	return p, nil
}

func (s *Schema) compileWithinLimit(text string) (*regexp.Regexp, error) {
	if s.patternSteps >= maxPatternSteps {
		return nil, fmt.Errorf("the patterns of the schema exceed the limit of %d steps in total", maxPatternSteps)
	}
	parsed, err := regex.Remote.Parse(text)
	if err != nil {
		return nil, err
	}
	s.patternSteps += stepsOf(parsed, 1)
	return regex.Remote.Compile(text)
}

// stepsOf returns the size of a pattern that is repeated a number of times. The repetitions of a class share its table.
func stepsOf(r *syntax.Regexp, repeats int) int {
	if r.Op == syntax.OpLiteral {
		return repeats * len(r.Rune)
	}
	n := repeats + len(r.Rune)/8
	for _, sub := range r.Sub {
		n += stepsOf(sub, repeats*max(1, r.Min, r.Max))
	}
	return n
}

// String returns the pattern as the schema specifies it.
func (p *pattern) String() string { return p.text }

// MatchString reports whether text contains a match.
func (p *pattern) MatchString(text string) bool {
	p.run.spend(itemBytes + len(text))
	if p.err != nil {
		p.run.frame.unusable = p.err
		return false
	}
	return p.compiled.MatchString(text)
}
