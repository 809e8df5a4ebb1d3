package declared

import (
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "regenerate testdata/*.plan")

// TestSamples checks that the sample file of each format produces the plan in the matching .plan file.
func TestSamples(t *testing.T) {
	files, err := filepath.Glob("testdata/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	lookup := func(name string) (string, bool) { return "", false }
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		want, err := Read([]Source{{file, string(text)}}, lookup)
		if err != nil {
			t.Errorf("%v", err)
			continue
		}
		plan, err := Compare(want, &State{}, true)
		if err != nil {
			t.Errorf("%v", err)
		}
		got := lines(t, plan.Topics) + lines(t, plan.Users) + lines(t, plan.ACLs) + lines(t, plan.Quotas)
		golden := strings.TrimSuffix(file, ".yaml") + ".plan"
		if *rewrite {
			if err := os.WriteFile(golden, []byte(got), 0o666); err != nil {
				t.Fatal(err)
			}
		}
		if want, err := os.ReadFile(golden); err != nil || got != string(want) {
			t.Errorf("%s: %v\n%s\nwant\n%s", file, err, got, want)
		}
	}
}

// lines returns the values as JSON, one per line.
func lines[T any](t *testing.T, values []T) string {
	var text strings.Builder
	for _, v := range values {
		line, err := json.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		text.Write(append(line, '\n'))
	}
	return text.String()
}
