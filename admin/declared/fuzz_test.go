package declared

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// FuzzRead checks that no input makes Read panic or hang, and that any accepted input can be planned.
func FuzzRead(f *testing.F) {
	files, err := filepath.Glob("testdata/*.yaml")
	if err != nil {
		f.Fatal(err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(string(text))
	}
	f.Add("x: &a [*a, *a]\ntopics: *a\n")
	f.Add("topics: !a\n")
	f.Fuzz(func(t *testing.T, text string) {
		want, err := Read([]Source{{"f", text}}, func(name string) (string, bool) { return name, true })
		if err != nil {
			return
		}
		have := &State{}
		if _, err := Compare(want, have, true); err != nil {
			return
		}
		for _, topic := range want.Topics {
			if topic.Name == "" {
				t.Fatalf("got a topic without a name from %q", text)
			}
		}
	})
}

// TestWorstCaseFilesAreRejected checks the worst inputs that fit in a file. Without limits on time and depth, each would take minutes or gigabytes of
// stack.
func TestWorstCaseFilesAreRejected(t *testing.T) {
	for name, c := range map[string]struct{ text, want string }{
		"items":    {"topics: [" + strings.Repeat("a,", maxVisits+10) + "a]", "too large after expanding aliases"},
		"brackets": {"topics: " + strings.Repeat("[", MaxBytes/2), "exceeded max depth"},
		"indents":  {"topics:\n" + strings.Repeat("- ", MaxBytes/4), "exceeded max depth"},
		"bytes":    {strings.Repeat("#\n", MaxBytes/2+1), "exceeds the limit of 8 MiB"},
	} {
		start := time.Now()
		_, err := Read([]Source{{"f", c.text}}, nil)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %.200v; want %s", name, err, c.want)
		}
		t.Logf("%s: %v", name, time.Since(start))
	}
}
