//go:build processes

package cluster

import (
	"os"
	"path/filepath"
	"testing"
)

// TestReplace checks that a changed file is replaced rather than written in place, so that a process that has it open or is running it keeps the old
// contents. An identical file must be left alone.
func TestReplace(t *testing.T) {
	path, fresh := filepath.Join(t.TempDir(), "program"), filepath.Join(t.TempDir(), "fresh")
	stat := func() os.FileInfo {
		t.Helper()
		i, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		return i
	}
	var seen []os.FileInfo
	for _, text := range []string{"one", "one", "two"} {
		if err := os.WriteFile(fresh, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := replace(path, fresh); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(path); err != nil || string(got) != text {
			t.Fatalf("got %q, %v, want %q", got, err, text)
		}
		seen = append(seen, stat())
	}
	if !os.SameFile(seen[0], seen[1]) {
		t.Error("an identical file was replaced")
	}
	if os.SameFile(seen[1], seen[2]) {
		t.Error("a changed file was written in place")
	}
	if seen[2].Mode().Perm() != 0o755 {
		t.Errorf("got mode %v, want 0755", seen[2].Mode())
	}
}
