package lint_test

import (
	"os"
	"testing"
	"testing/fstest"

	"kvorum/internal/lint"
)

// TestNoBrokenLinks checks that this repository has no broken links.
func TestNoBrokenLinks(t *testing.T) {
	found, err := lint.Links(os.DirFS("../.."))
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range found {
		t.Error(v)
	}
}

func TestBrokenLinksAreReported(t *testing.T) {
	const repair = "# Repair\n\n## A controller's disk is `full`\n"
	for _, c := range []struct{ file, text, want string }{
		{"README.md", "[repair](docs/repair.md), [here](#one), [web](https://kafka.apache.org/x.md)\n# One", ""},
		{"docs/run.md", "see [repair](repair.md#a-controllers-disk-is-full)", ""},
		{"docs/run.md", "\n[repair](operations.md)", "docs/run.md:2: operations.md: file not found (links)"},
		{"docs/run.md", "[repair](repair.md#a-disk)", "docs/run.md:1: repair.md#a-disk: heading not found (links)"},
		{"config/node.go", "const hint = `docs" + "/keys.md`", "config/node.go:1: docs" + "/keys.md: page not found (links)"},
		{"deploy/alerts.yml", "manual: docs" + "/repair.md#a-disk", "deploy/alerts.yml:1: docs" + "/repair.md#a-disk: heading not found (links)"},
		{"Makefile", "# docs/repair.md", ""},
	} {
		found, err := lint.Links(fstest.MapFS{"docs/repair.md": {Data: []byte(repair)}, c.file: {Data: []byte(c.text)}})
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, v := range found {
			got += v.String()
		}
		if got != c.want {
			t.Errorf("%s %q: %q, want %q", c.file, c.text, got, c.want)
		}
	}
}
