package apicheck

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestManualWorksInAnotherModule follows the manual's page on Go tests in a new module, and runs its example. Go applies replace directives only in
// the main module, so an importer builds kvorum with different dependencies than all other tests do.
func TestManualWorksInAnotherModule(t *testing.T) {
	current := codeBlocks(t, filepath.Join(repository, "docs/get-started/go-tests.md"))
	if len(current["gomod"]) != 2 {
		t.Fatalf("the page should have the required and the optional go.mod lines; it has %q", current["gomod"])
	}
	t.Run("without replacements", func(t *testing.T) { runExample(t, current["go"][0], current["gomod"][:1]) })
	t.Run("with replacements", func(t *testing.T) { runExample(t, current["go"][0], current["gomod"]) })
}

// codeBlocks returns the code blocks of a page by language. Their references to a clone of kvorum point to this repository.
func codeBlocks(t *testing.T, file string) map[string][]string {
	t.Helper()
	root, err := filepath.Abs(repository)
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	blocks := map[string][]string{}
	for _, m := range regexp.MustCompile("(?s)```(\\w*)\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		blocks[m[1]] = append(blocks[m[1]], strings.ReplaceAll(m[2], "../kvorum", filepath.ToSlash(root)))
	}
	if len(blocks["go"]) == 0 {
		t.Fatalf("%s should have an example; it has %q", file, blocks)
	}
	return blocks
}

// runExample runs a test file in a new module that has the given go.mod directives.
func runExample(t *testing.T, source string, directives []string) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{"orders_test.go": source, "go.mod": "module orders\n\ngo 1.27.0\n\n" + strings.Join(directives, "\n")} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", "go mod tidy; go test -vet=off -v .")
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GOWORK=off")
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS") {
		t.Errorf("the example did not pass: %v\n%s", err, out)
	}
}
