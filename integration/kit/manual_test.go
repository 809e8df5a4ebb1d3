package kit

import (
	"reflect"
	"strings"
	"testing"

	"kvorum/integration/kit/manual"
)

func TestParseFindsIndentedAndFencedCommands(t *testing.T) {
	page := manual.Parse(strings.Join([]string{
		"## First", "",
		"    kvorum one   # a comment",
		`    kvorum two \`,
		"      --flag", "",
		"1. A list item", "   that continues.", "",
		"       kvorum three", "",
		"```properties", "# not a heading", "", "    not.a=command", "```",
		"### Second",
		"```sh", "# only a comment", "kvorum four", "```",
	}, "\n"))
	want := manual.Page{
		{Heading: "First", Commands: []manual.Command{{Line: "kvorum one", Comment: "a comment"}, {Line: "kvorum two --flag"}}},
		{Heading: "First", Commands: []manual.Command{{Line: "kvorum three"}}},
		{Heading: "Second", Commands: []manual.Command{{Line: "kvorum four"}}},
	}
	if !reflect.DeepEqual(page, want) {
		t.Errorf("got %q, want %q", page, want)
	}
	if got := page.Section(t, "Second"); !reflect.DeepEqual(got, []manual.Block(want[2:])) {
		t.Errorf("unexpected second section %q", got)
	}
}
