package jsonschema

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"

	"kvorum/admin/schemas/internal/jsonvalue"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

func mustParse(t *testing.T, schema string) *Schema {
	t.Helper()
	s, err := Parse(schema, nil)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func compileWhole(t *testing.T, library *jsonschema.Compiler, schema string) (*jsonschema.Schema, error) {
	t.Helper()
	document, err := jsonschema.UnmarshalJSON(strings.NewReader(schema))
	if err := errors.Join(err, library.AddResource(defaultBase, document)); err != nil {
		t.Fatal(err)
	}
	library.UseLoader(nil)
	return library.Compile(defaultBase)
}

// TestFlawedSchemasRemainUsable also shows that the library rejects each schema if it compiles the schema as a whole.
func TestFlawedSchemasRemainUsable(t *testing.T) {
	for _, flaw := range []string{
		`"$schema":"urn:shop:metaschema"`,
		`"properties":{"b":{"type":"text"}}`,
		`"properties":{"b":{"$ref":"#/definitions/missing"},"c":{"$ref":"#missing"}}`,
		`"properties":{"required":["a"],"b":"string","c":null}`,
		`"properties":{"a":{"multipleOf":0,"minimum":"5","uniqueItems":"true"}}`,
		`"description":{"en":"text"},"allOf":{},"additionalProperties":[],"dependencies":{"a":"b"}`,
		`"additionalProperties":{"anyOf":[{"$ref":"missing.json"},{"type":"integer"}]}`,
		`"oneOf":[{"required":["b"],"properties":{"s":{"pattern":"(?=a)"}}},{"required":["a"]}]`,
	} {
		schema, value := `{"required":["a"],`+flaw+"}", `{"a":1}`
		if strings.Contains(flaw, "pattern") {
			value = `{"a":1,"s":"x"}`
		}
		s := mustParse(t, schema)
		valid, invalid := s.Check([]byte(value)), s.Check([]byte(`{}`))
		if _, mismatch := invalid.(*jsonvalue.Error); valid != nil || !mismatch {
			t.Errorf("%s: got %v for a valid value and %v for an invalid value", flaw, valid, invalid)
		}
		if _, err := compileWhole(t, jsonschema.NewCompiler(), schema); err == nil {
			t.Errorf("%s: the library accepts the schema", flaw)
		}
	}
}

// TestLibraryTakesExponentialTime shows why the guards exist.
func TestLibraryTakesExponentialTime(t *testing.T) {
	library, evaluations, value := jsonschema.NewCompiler(), 0, any(nil)
	library.AssertFormat()
	library.RegisterFormat(&jsonschema.Format{Name: "count", Validate: func(any) error { evaluations++; return nil }})
	s, err := compileWhole(t, library, `{"format":"count","allOf":[{"items":{"$ref":"#"}},{"items":{"$ref":"#"}}]}`)
	if err != nil {
		t.Fatal(err)
	}
	for range 12 {
		value = []any{value}
	}
	if err := s.Validate(value); err != nil || evaluations < 1<<12 {
		t.Errorf("the library needed only %d evaluations (%v)", evaluations, err)
	}
}

func TestLargeSchemaIsUsable(t *testing.T) {
	var definitions, codes []string
	for i := range 25_000 {
		definitions, codes = append(definitions, fmt.Sprintf(`"%d":{"$id":"type%[1]d"}`, i)), append(codes, strconv.Itoa(i))
	}
	list := "[" + strings.Join(codes, ",") + "]"
	s := mustParse(t, `{"allOf":[{"$ref":"type7"}],"items":{"enum":`+list+`},"$defs":{`+strings.Join(definitions, ",")+"}}")
	if err := s.Check([]byte(list)); err != nil {
		t.Error(err)
	}
}

func TestExpensiveStepsCountTowardLimit(t *testing.T) {
	long := `"` + strings.Repeat("a", 100_000) + `"`
	repeated := `{"allOf":[` + strings.Repeat(`{"$ref":"#/a"},`, 99) + `{}],"a":{"allOf":[` + strings.Repeat(`{"$ref":"#/b"},`, 99) + `{}]},"b":`
	for schema, value := range map[string]string{
		`{"allOf":[` + strings.Repeat("{},", 50_000) + `{}]}`: "1",
		repeated + `{"pattern":"^a"}}`:                        long,
		repeated + `{"required":[` + long + `]}}`:             "1",
	} {
		if err := mustParse(t, schema).Check([]byte(value)); !errors.Is(err, errTries) {
			t.Errorf("%s: got %v, want %v", schema[len(schema)-30:], err, errTries)
		}
	}
}

func TestExponentialAllOfStopsAtLimit(t *testing.T) {
	schema := `{"not":{"$ref":"#/$defs/0"},"$defs":{"25":{}`
	for i := range 25 {
		schema += fmt.Sprintf(`,"%d":{"allOf":[{"$ref":"#/$defs/%d"},{"$ref":"#/$defs/%[2]d"}]}`, i, i+1)
	}
	if err := mustParse(t, schema+"}}").Check([]byte("1")); !errors.Is(err, errTries) {
		t.Errorf("got %v, want %v", err, errTries)
	}
}

func TestDepthLimit(t *testing.T) {
	s := mustParse(t, `{"items":{"$ref":"#"}}`)
	if err := s.Check([]byte(strings.Repeat("[", maxDepth) + strings.Repeat("]", maxDepth))); !errors.Is(err, errDeep) {
		t.Errorf("got %v, want %v", err, errDeep)
	}
}

// TestDeepTaggedUnionIsValid would take 2^40 evaluations without the cache.
func TestDeepTaggedUnionIsValid(t *testing.T) {
	s := mustParse(t, `{"oneOf":[{"properties":{"a":{"const":1},"b":{"$ref":"#"}}},{"properties":{"a":{"const":2},"b":{"$ref":"#"}}}]}`)
	var checks sync.WaitGroup
	for range 4 {
		checks.Go(func() {
			if err := s.Check([]byte(strings.Repeat(`{"a":1,"b":`, 40) + `{"a":2}` + strings.Repeat("}", 40))); err != nil {
				t.Error(err)
			}
		})
	}
	checks.Wait()
}

// TestLibraryUniqueItemsIsQuadratic shows why checkUnique exists. It counts allocations as a measure of work.
func TestLibraryUniqueItemsIsQuadratic(t *testing.T) {
	const n = 256
	var items []any
	for i := range n {
		var signs []any
		for bit := range 8 {
			signs = append(signs, json.Number(strconv.Itoa(i>>bit&1*2-1)))
		}
		items = append(items, signs)
	}
	var err error
	library := &jsonschema.Schema{UniqueItems: true}
	if work := testing.AllocsPerRun(1, func() { err = library.Validate(items) }); err != nil || work < 2*n*n {
		t.Errorf("the library needed only %v allocations (%v): consider removing checkUnique", work, err)
	}
	if work := testing.AllocsPerRun(1, func() { err = (&validation{left: maxTries}).checkUnique(items) }); err != nil || work > 100*n {
		t.Errorf("%v allocations, %v", work, err)
	}
}
