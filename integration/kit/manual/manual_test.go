package manual

import (
	"reflect"
	"strings"
	"testing"
)

func TestParseFindsIndentedAndFencedCommands(t *testing.T) {
	page := Parse(strings.Join([]string{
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
	want := Page{
		{"First", []Command{{"kvorum one", "a comment"}, {"kvorum two --flag", ""}}},
		{"First", []Command{{"kvorum three", ""}}},
		{"Second", []Command{{"kvorum four", ""}}},
	}
	if !reflect.DeepEqual(page, want) {
		t.Errorf("got %q, want %q", page, want)
	}
	if got := page.Section(t, "Second"); !reflect.DeepEqual(got, []Block(want[2:])) {
		t.Errorf("unexpected second section %q", got)
	}
}
