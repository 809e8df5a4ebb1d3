package kvorumtest_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"kvorum/internal/testtier"
)

// TestInAnotherModule checks that the example in docs/get-started/go-tests.md compiles in another module, with the go.mod lines that the page shows.
// It does not link, which would take longer than all other tests in this package.
func TestInAnotherModule(t *testing.T) {
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(filepath.Join(root, "docs", "get-started", "go-tests.md"))
	if err != nil {
		t.Fatal(err)
	}
	blocks := map[string][]string{} // by language
	for _, m := range regexp.MustCompile("(?s)```(\\w+)\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		blocks[m[1]] = append(blocks[m[1]], strings.ReplaceAll(m[2], "../kvorum", filepath.ToSlash(root)))
	}
	if len(blocks["go"]) == 0 || len(blocks["gomod"]) != 2 || len(blocks["sh"]) != 1 {
		t.Fatalf("the page should have an example, the required and the optional go.mod lines, and one block of commands; it has %q", blocks)
	}
	example, required, optional, tidy := blocks["go"][0], blocks["gomod"][0], blocks["gomod"][1], blocks["sh"][0]

	// Without the optional replacements, Go downloads the four original modules and recompiles Pebble and dragonboat against them. Like other tests that
	// download software, this one therefore runs only if KVORUM_PEERS enables it.
	t.Run("required", func(t *testing.T) {
		testtier.Peers(t)
		runInModule(t, example, required, tidy+"go build ./...")
	})
	// With the replacements, the module has the same dependencies as this one, so nothing is downloaded.
	t.Run("optional", func(t *testing.T) {
		runInModule(t, example, required+optional, "GOPROXY=off GOSUMDB=off go build -mod=mod ./...")
	})
}

// runInModule runs shell commands in a new module that has one source file and the given go.mod directives.
func runInModule(t *testing.T, source, directives, commands string) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{"orders.go": source, "go.mod": "module orders\n\ngo 1.26.0\n\n" + directives} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", commands)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GOWORK=off") // keeps the caller's GOFLAGS, so that the build cache is reused
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%s: %v\n%s", commands, err, out)
	}
}

// TestReplacementsOfEarlierReleases checks that every module that docs/get-started/go-tests.md has listed in a replace directive, in any release,
// still exists. A user's build fails if one is missing.
func TestReplacementsOfEarlierReleases(t *testing.T) {
	for _, module := range []string{"memberlist", "sentry", "zstd"} {
		if _, err := os.Stat(filepath.Join("../../internal", module, "go.mod")); err != nil {
			t.Error(err)
		}
	}
}
