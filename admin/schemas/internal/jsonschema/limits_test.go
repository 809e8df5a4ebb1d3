package jsonschema

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

func mustParse(t *testing.T, schema string) *Schema {
	t.Helper()
	s, err := Parse(schema, nil)
	if err != nil {
		t.Fatal(err)
	}
	s.timeout = time.Hour
	return s
}

func TestBadSchemas(t *testing.T) {
	for schema, want := range map[string]string{
		`{"properties":{"a":{"type":"text"}}}`:                             "/properties/a/type",
		`{"$ref":"#/const","const":{"items":false}}`:                       "points to a value",
		`{"$schema":"2020-12","unevaluatedItems":{"multipleOf":0}}`:        "multipleOf",
		`{"allOf":[` + strings.Repeat("{},", maxSubschemas) + `{}]}`:       "too large",
		strings.Repeat(`{"not":`, 1000) + "{}" + strings.Repeat("}", 1000): "too large",
	} {
		if _, err := Parse(schema, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80s: %v, want %q", schema, err, want)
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

func TestDepthAndTimeLimits(t *testing.T) {
	s := mustParse(t, `{"items":{"$ref":"#"}}`)
	if err := s.Check([]byte(strings.Repeat("[", maxDepth) + strings.Repeat("]", maxDepth))); !errors.Is(err, errDeep) {
		t.Errorf("got %v, want %v", err, errDeep)
	}
	s.timeout = -1
	if err := s.Check([]byte("[]")); !errors.Is(err, errTimeout) {
		t.Errorf("got %v, want %v", err, errTimeout)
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
	if work := testing.AllocsPerRun(1, func() { err = checkUnique(items) }); err != nil || work > 100*n {
		t.Errorf("%v allocations, %v", work, err)
	}
}
