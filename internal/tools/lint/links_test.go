package lint_test

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"kvorum/internal/testkit/testtier"
	"kvorum/internal/tools/lint"
)

// TestNoBrokenLinks checks that this repository has no broken links.
func TestNoBrokenLinks(t *testing.T) {
	testtier.Sequential(t)
	found, err := lint.Links(os.DirFS("../../.."))
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range found {
		t.Error(v)
	}
}

func TestBrokenLinksAreReported(t *testing.T) {
	// The cases spell the directory in upper case, so that TestNoBrokenLinks does not take them for references to the real manual.
	lower := strings.NewReplacer("DOCS/", "docs/").Replace
	const repair = "# Repair\n\n## A controller's disk is `full`\n"
	for _, c := range []struct{ file, text, want string }{
		{"README.md", "[repair](DOCS/repair.md), [here](#one), [web](https://kafka.apache.org/x.md)\n# One", ""},
		{"DOCS/run.md", "see [repair](repair.md#a-controllers-disk-is-full)", ""},
		{"DOCS/run.md", "\n[repair](operations.md)", "DOCS/run.md:2: operations.md: file not found (links)"},
		{"DOCS/run.md", "[repair](repair.md#a-disk)", "DOCS/run.md:1: repair.md#a-disk: heading not found (links)"},
		{"config/node.go", "const hint = `DOCS/keys.md`", "config/node.go:1: DOCS/keys.md: page not found (links)"},
		{"deploy/alerts.yml", "manual: DOCS/repair.md#a-disk", "deploy/alerts.yml:1: DOCS/repair.md#a-disk: heading not found (links)"},
		{"Makefile", "# DOCS/repair.md", ""},
	} {
		found, err := lint.Links(fstest.MapFS{lower("DOCS/repair.md"): {Data: []byte(repair)}, lower(c.file): {Data: []byte(lower(c.text))}})
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, v := range found {
			got += v.String()
		}
		if got != lower(c.want) {
			t.Errorf("%s %q: %q, want %q", c.file, c.text, got, c.want)
		}
	}
}
