package cli

import (
	"strings"
	"testing"
)

func TestFoldExamples(t *testing.T) {
	long := strings.Repeat("x", 80)
	for line, want := range map[string]string{
		"  kvorum a   # short":                         "  kvorum a   # short",
		"  kvorum " + long + " --flag value --other":   "  kvorum " + long + " \\\n    --flag value --other",
		"  kvorum " + long + ` 'a  b # c' "d \" e"`:    "  kvorum " + long + " \\\n    " + `'a  b # c' "d \" e"`,
		"  kvorum " + long + "  # it's a long comment": "  # it's a long comment\n  kvorum " + long,
		"  kvorum " + long + ` --flag=value last \`:    "  kvorum " + long + " \\\n    --flag=value last \\",
	} {
		if got := foldExamples(line); got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	}
}

func TestWrapTextKeepsLayout(t *testing.T) {
	long := strings.Repeat("x", 98)
	got := wrapText("short\nlines\n\n" + long + " one\ntwo\n  key:   value\n  " + long + " three")
	if want := "short\nlines\n\n" + long + "\none two\n  key:   value\n  " + long + "\n    three"; got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
