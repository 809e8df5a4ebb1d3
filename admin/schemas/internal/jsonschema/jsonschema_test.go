package jsonschema

import (
	"errors"
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	others := map[string]string{
		"customer.json": `{"$id":"http://shop/customer","type":"object","required":["name"],"properties":{"name":{"$ref":"#/definitions/name"}},` +
			`"definitions":{"name":{"type":"string"},"named":{"$id":"#short","maxLength":2}}}`,
	}
	const draft2020 = `"$schema":"https://json-schema.org/draft/2020-12/schema",`
	for _, c := range []struct{ schema, value, want string }{ // want is empty for valid values.
		{`true`, `7`, ""},
		{`false`, `7`, "allows no value"},
		{`{"type":"integer"}`, `1.0`, ""},
		{`{"type":"integer"}`, `1.5`, "expected type integer, got 1.5"},
		{`{"type":["string","null"]}`, `7`, "expected type string or null, got 7"},
		{`{"enum":["a",1,{"b":[1.0]}]}`, `{"b":[1]}`, ""},
		{`{"enum":["a",1]}`, `"b"`, `expected one of "a", 1, got "b"`},
		{`{"const":9007199254740993}`, `9007199254740992`, "expected 9007199254740993"},
		{`{"minimum":1,"exclusiveMaximum":3}`, `3`, "at most 3 (exclusive)"},
		{`{"minimum":1,"exclusiveMinimum":true}`, `1`, "at least 1"},
		{`{"multipleOf":0.01}`, `19.99`, ""},
		{`{"multipleOf":0.01}`, `1e999999999`, ""},
		{`{"multipleOf":0.01}`, `19.999`, "a multiple of 0.01"},
		{`{"minLength":2,"pattern":"^\\u0061"}`, `"ä"`, "at least 2 characters"},
		{`{"pattern":"^\\u0061"}`, `"ba"`, "a string matching"},
		{`{"pattern":"(?=a)"}`, `"a"`, "unsupported pattern"},
		{`{"properties":{"a":{"items":{"type":"string"}}}}`, `{"a":["b",7]}`, "a[1]: expected type string, got 7"},
		{`{"required":["a"]}`, `{}`, "a: missing required property"},
		{`{"properties":{"a":true},"patternProperties":{"^b":true},"additionalProperties":false}`, `{"a":1,"b1":2,"c":3}`,
			"c: the schema does not allow this property"},
		{`{"propertyNames":{"maxLength":1}}`, `{"ab":1}`, "ab: expected at most 1 characters"},
		{`{"dependencies":{"a":["b"]}}`, `{"a":1}`, "b: missing required property"},
		{`{"items":[{"type":"string"}],"additionalItems":false}`, `["a",7]`, "[1]: the schema allows no value"},
		{`{"uniqueItems":true}`, `[1,2,1.0]`, "[2]: duplicate of item 0"},
		{`{"contains":{"const":1}}`, `[2]`, "0 items match the contains schema"},
		{`{"anyOf":[{"type":"null"},{"properties":{"a":{"type":"string"}}}]}`, `{"a":7}`, "a: expected type string, got 7"},
		{`{"oneOf":[{"type":"number"},{"minimum":3}]}`, `5`, "matches 2 schemas of oneOf"},
		{`{"not":{"type":"null"}}`, `null`, "forbids"},
		{`{"if":{"type":"string"},"then":{"maxLength":1},"else":{"minimum":3}}`, `2`, "at least 3"},
		{`{"$ref":"customer.json"}`, `{"name":7}`, "name: expected type string, got 7"},
		{`{"$ref":"http://shop/customer#short"}`, `"abc"`, "at most 2"},
		{`{"$ref":"#/definitions/a~1b","type":"null","definitions":{"a/b":{"type":"string"}}}`, `"a"`, ""},
		{`{` + draft2020 + `"$ref":"#/$defs/a","maxLength":1,"$defs":{"a":{"type":"string"}}}`, `"ab"`, "at most 1"},
		{`{` + draft2020 + `"allOf":[{"properties":{"a":true}}],"unevaluatedProperties":false}`, `{"a":1,"b":2}`, "b: the schema does not allow this property"},
		{`{` + draft2020 + `"prefixItems":[true],"unevaluatedItems":false}`, `[1,2]`, "[1]: the schema allows no value"},
		{`{"$ref":"other.json"}`, `1`, "other.json cannot be resolved"},
		{`{"properties":{"a":{"$ref":"other.json#/b"},"b":{"pattern":"(?=a)"}}}`, `{}`, ""},
		{`{"not":{"$ref":"other.json"}}`, `1`, "cannot be resolved"},
		{`{"$id":"http://elsewhere/a","items":{"$ref":"customer.json"}}`, `[{}]`, "[0].name: missing"},
		{`{"format":"email","required":true,"description":null,"enum":["a","a"],"maxLength":18446744073709551615}`, `"a"`, ""},
		{`{"$schema":"http://json-schema.org/draft-04/schema#","minimum":0,"exclusiveMinimum":1}`, `1`, "at least 1 (exclusive)"},
		{`{` + draft2020 + `"items":[{"$id":"a"},{"$id":"a","type":"null"}]}`, `[1,2]`, "[1]: expected type null"},
		{`{"additionalProperties":false}`, `{"d":1,"c":1,"a":1,"b":1}`, "a: the schema does not"},
		{`{"items":false}`, "[" + strings.Repeat("1,", 2*maxFailures) + "1]", "[0]: the schema allows no"},
		{`{"maximum":1e999999999,"minimum":0}`, `-1e-999999999`, "at least 0"},
		{`{"type":"integer","minimum":1}`, strings.Repeat("7", 100_000), ""},
		{`{"$ref":"#/const","const":{"items":false}}`, `1`, "cannot be resolved"},
		{`{"not":{"pattern":"(?=a)"}}`, `"a"`, "unsupported pattern"},
		{`{"patternProperties":{"(?=a)":false}}`, `{"a":1}`, "unsupported pattern"},
		{`{"maxItems":1}`, `[1,2]`, "expected at most 1 items, got 2"},
		{`{"anyOf":[{"$ref":"#"},{"type":"null"}]}`, `null`, ""},
		{`{"not":{"$ref":"#"}}`, `null`, "too deeply"},
		{`{"maxLength":1,"propertyNames":{"$ref":"#"}}`, `{"a":1}`, ""},
		{`{"type":"text"}`, `1`, "expected type text"},
		{`{"anyOf":[{"not":{"pattern":"(?=a)"}},{"type":"string"}]}`, `"a"`, ""},
		// Keywords apply regardless of the declared draft.
		{`{"prefixItems":[{"type":"string"}],"items":false}`, `["a"]`, ""},
		{`{"$schema":"draft-04","oneOf":[{"const":1},{"const":2}]}`, `1`, ""},
		{`{"dependentRequired":{"a":["b"]}}`, `{"a":1}`, "b: missing"},
		{`{"unevaluatedProperties":{"$ref":"#a"},"$defs":{"a":{"$anchor":"a","type":"null"}}}`, `{"a":1}`, "a: expected type null"},
		// The outermost dynamic anchor applies.
		{`{` + draft2020 + `"$dynamicAnchor":"a","maxItems":1,"$ref":"b","$defs":{"b":{"$id":"b","$dynamicAnchor":"a","items":{"$dynamicRef":"#a"}}}}`,
			`[[1,2]]`, "[0]: expected at most 1"},
		{`{"$schema":"2019-09","$recursiveAnchor":true,"maxItems":1,"$ref":"b","$defs":{"b":{"$id":"b","$recursiveAnchor":true,"items":{"$recursiveRef":"#"}}}}`,
			`[[1,2]]`, "[0]: expected at most 1"},
		{`{"type":"object"}`, `{"a":`, "unexpected end of input"},
	} {
		s, err := Parse(c.schema, others)
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Check([]byte(c.value)); c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("value %s, schema %s: got %v, want %q", c.value, c.schema, err, c.want)
		}
	}
	if _, err := Parse(`[]`, nil); err == nil {
		t.Error("Parse accepted a list as a schema")
	}
}

// TestRecursiveSchemaTerminates checks that validation against a self-referential schema stops at a limit.
func TestRecursiveSchemaTerminates(t *testing.T) {
	for schema, want := range map[string]error{
		`{"$ref":"#"}`: errDeep,
		`{"anyOf":[{"properties":{"a":{"$ref":"#"}}},{"properties":{"a":{"$ref":"#"}}}],"type":"object"}`: errTries,
	} {
		s, err := Parse(schema, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Check([]byte(strings.Repeat(`{"a":`, 40) + "1" + strings.Repeat("}", 40))); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", schema, err, want)
		}
	}
}

// FuzzCheck checks that validation never panics or hangs.
func FuzzCheck(f *testing.F) {
	f.Add(`{"properties":{"a":{"$ref":"#/definitions/b"}},"definitions":{"b":{"type":"string","pattern":"a+"}}}`, `{"a":"b"}`)
	f.Add(`{"$schema":"2020-12","anyOf":[{"items":{"$dynamicRef":"#x"}},{"minimum":1e3}],"unevaluatedItems":false,"$dynamicAnchor":"x"}`, `[1,[2]]`)
	f.Fuzz(func(_ *testing.T, schema, value string) {
		if s, err := Parse(schema, map[string]string{"a.json": schema}); err == nil {
			_ = s.Check([]byte(value))
		}
	})
}
