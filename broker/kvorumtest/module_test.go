package kvorumtest_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestInAnotherModule checks that the example in docs/get-started/go-tests.md compiles in another module. It downloads nothing, because that module
// has the same dependencies as this one. It does not link, which would take longer than all other tests in this package.
func TestInAnotherModule(t *testing.T) {
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(filepath.Join(root, "docs", "get-started", "go-tests.md"))
	if err != nil {
		t.Fatal(err)
	}
	readme, err := os.ReadFile(filepath.Join(root, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"require kvorum v0.0.0", "kvorum => ../kvorum"} {
		if !strings.Contains(string(page), line) || !strings.Contains(string(readme), line) {
			t.Errorf("README.md and docs/get-started/go-tests.md must both contain %s", line)
		}
	}
	blocks := regexp.MustCompile("(?s)```(?:go)?\n(.*?)```").FindAllStringSubmatch(string(page), 2)
	lines := strings.ReplaceAll(blocks[1][1], "../kvorum", filepath.ToSlash(root))
	dir := t.TempDir()
	for name, text := range map[string]string{"orders.go": blocks[0][1], "go.mod": "module orders\n\ngo 1.26.0\n\n" + lines} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "go", "build", "-mod=mod", "./...")
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GOWORK=off", "GOPROXY=off", "GOSUMDB=off") // keeps the caller's GOFLAGS, so that the build cache is reused
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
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
