package lint_test

import (
	"io/fs"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/cockroachdb/datadriven"

	"kvorum/internal/testkit/testtier"
	"kvorum/internal/tools/lint"
)

// TestTree applies the rules to this repository.
func TestTree(t *testing.T) {
	testtier.Sequential(t)
	for _, v := range check(t, os.DirFS("../../..")) {
		t.Error(v)
	}
}

// TestRules runs the rules on good and bad examples. The input of "check" is a list of files, each a `-- path --` line followed by the file's text.
// The line `(600 more lines)` expands to 600 comment lines.
func TestRules(t *testing.T) {
	datadriven.RunTest(t, "testdata/rules.txt", func(t *testing.T, d *datadriven.TestData) string {
		if d.Cmd != "check" {
			d.Fatalf(t, "unknown command %s", d.Cmd)
		}
		var out strings.Builder
		for _, v := range check(t, example(d)) {
			out.WriteString(v.String() + "\n")
		}
		if out.Len() == 0 {
			return "nothing\n"
		}
		return out.String()
	})
}

func check(t *testing.T, root fs.FS) []lint.Violation {
	t.Helper()
	tree, err := lint.Load(root)
	if err != nil {
		t.Fatal(err)
	}
	return tree.Check()
}

// example builds a module from the text of a test case.
func example(d *datadriven.TestData) fs.FS {
	files := fstest.MapFS{"go.mod": {Data: []byte("module kvorum\n")}}
	name := ""
	for line := range strings.Lines(d.Input) {
		if header, ok := strings.CutPrefix(line, "-- "); ok {
			name = strings.TrimSuffix(strings.TrimSpace(header), " --")
			files[name] = &fstest.MapFile{}
			continue
		}
		if strings.TrimSpace(line) == "(600 more lines)" {
			line = strings.Repeat("//\n", 600)
		}
		files[name].Data = append(files[name].Data, line...)
	}
	return files
}
