package config

import (
	"slices"
	"strings"
	"testing"
)

func TestCordonedDirsAreEntriesOfLogDirs(t *testing.T) {
	const base = both + "log.dirs=/a,/b/\ncordoned.log.dirs="
	for value, want := range map[string][]string{"": nil, "/b": {"/b/"}, "*": {"/a", "/b/"}} {
		if got := (Layers{Static: mustNode(t, base+value).Static}).Running().CordonedDirs; !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", value, got, want)
		}
	}
	for value, want := range map[string]string{"/a,/c": "Missing entries : /c", "*,/a": "must not contain other values"} {
		if _, err := parseNode(t, base+value); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got error %v, want %q", value, err, want)
		}
	}
}
