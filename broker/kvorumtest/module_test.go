package kvorumtest_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestInAnotherModule: what docs/get-started/go-tests.md says compiles in another module.
// It downloads nothing, as that module needs what this one has, and links nothing: that
// would take longer than all other tests here.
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
			t.Errorf("README.md and docs/get-started/go-tests.md do not both say %s", line)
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
	cmd.Env = append(os.Environ(), "GOWORK=off", "GOPROXY=off", "GOSUMDB=off") // and the caller's GOFLAGS, so that what it has built is used
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestReplacementsOfEarlierReleases: the modules by which programs replace others, as docs/get-started/go-tests.md has told them in any
// release, are there. Go builds nothing where one is missing.
func TestReplacementsOfEarlierReleases(t *testing.T) {
	for _, module := range []string{"memberlist", "sentry", "zstd"} {
		if _, err := os.Stat(filepath.Join("../../internal", module, "go.mod")); err != nil {
			t.Error(err)
		}
	}
}
