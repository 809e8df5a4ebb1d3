package internal_test

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/internal/jsonfile"
)

type sample struct{ Items []struct{ ID int32 } }

// results maps a file, with | for a newline, to its error or to the lines of its entries.
var results = map[string]string{
	`{"x":[1],"items":[|{"id":|1},|{"ID":2}]}`: "[2 4]",
	`null`:                             "[]",
	``:                                 "line 1: the file is empty",
	`{|"items":[|`:                     "line 2: unexpected end of JSON input",
	`[]`:                               "line 1: top-level value: expected an object, found array",
	`{"items":[|{"id":1},|]}`:          "line 2: JSON does not allow a comma before ']'",
	`{"items":[|{"id":"1"}]}`:          "line 2: items.0.id: expected a 32-bit integer, found string",
	`{|"items":true}`:                  "line 2: items: expected an array, found boolean",
	`{"items":[|{"di":1}]}`:            `line 2: missing field "id"`,
	`{"items":[|{"id":null}]}`:         `line 2: missing field "id"`,
	`{"items":[{"id":1}],|"items":[]}`: `line 2: duplicate field "items"`,
	`{|“items”:[]}`:                    "line 2: invalid character '“'; JSON requires ASCII quotation marks and spaces",
}

func TestErrorsGiveTheLineInJSONTerms(t *testing.T) {
	for text, want := range results {
		lines, err := jsonfile.UnmarshalList([]byte(strings.ReplaceAll(text, "|", "\n")), new(sample), "items", "id")
		if fmt.Sprint(err) != want && (err != nil || fmt.Sprint(lines) != want) {
			t.Errorf("%s: got %v, %v, want %s", text, lines, err, want)
		}
	}
}

func FuzzUnmarshalList(f *testing.F) {
	for text := range results {
		f.Add([]byte(strings.ReplaceAll(text, "|", "\n")))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var file sample
		lines, err := jsonfile.UnmarshalList(text, &file, "items", "id")
		if err == nil && len(lines) != len(file.Items) || err != nil && !strings.HasPrefix(err.Error(), "line ") {
			t.Errorf("%d lines for %d entries: %v", len(lines), len(file.Items), err)
		}
	})
}

func TestErrorInAValueHasNoGoTypeName(t *testing.T) {
	if err, want := jsonfile.UnmarshalValue([]byte(`{}`), new([]int32)), "wrong type: expected an array, found object"; fmt.Sprint(err) != want {
		t.Errorf("got %v, want %s", err, want)
	}
}
