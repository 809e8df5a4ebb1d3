package lint

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

// TestPermissionsAreUsed checks that this repository has no unused import permissions.
func TestPermissionsAreUsed(t *testing.T) {
	tree, err := Load(os.DirFS("../.."))
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range tree.Unused() {
		t.Error(v)
	}
}

// TestUpwardImportIsRejected checks that an upward import is reported even if the lower package's entry lists it, and that unused entries are reported.
func TestUpwardImportIsRejected(t *testing.T) {
	tree, err := Load(fstest.MapFS{
		"go.mod":        {Data: []byte("module kvorum\n")},
		"low/a.go":      {Data: []byte("package low\n\nimport _ \"kvorum/high\"\n")},
		"high/a.go":     {Data: []byte("package high\n\nimport _ \"kvorum/mid\"\n")},
		"mid/a.go":      {Data: []byte("package mid\n")},
		"mid/a_test.go": {Data: []byte("package mid\n\nimport _ \"kvorum/high\"\n")},
	})
	if err != nil {
		t.Fatal(err)
	}
	tree.plan = planOf([]layer{
		{open, "bottom", []row{shell("low", "high")}},
		{named, "middle", []row{shell("mid", "low")}},
		{named, "top", []row{shell("high", "mid"), shell("absent")}},
	})
	var imports, idle []string
	for _, p := range tree.packages {
		for _, v := range tree.checkImports(p) {
			imports = append(imports, v.String())
		}
	}
	for _, v := range tree.Unused() {
		if v.File == "mid" || v.File == "absent" {
			idle = append(idle, v.String())
		}
	}
	const up = "low/a.go:3: low may not import high, which is above it in internal/lint/layers.go (imports)"
	if got := strings.Join(imports, "\n"); got != up {
		t.Errorf("import violations:\n%s\nwant\n%s", got, up)
	}
	const unused = "mid: its entry in internal/lint/layers.go lists low, which it does not import (layers)\n" +
		"absent: internal/lint/layers.go lists this package, which does not exist (layers)"
	if got := strings.Join(idle, "\n"); got != unused {
		t.Errorf("unused permissions:\n%s\nwant\n%s", got, unused)
	}
}
