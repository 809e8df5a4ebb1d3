package peer

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// WithClass compiles the source of a Java class, such as a broker plugin, and returns a kit that has the class on its class path.
func (k *Kit) WithClass(t testing.TB, name, source string) *Kit {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, name+".java")
	if err := os.WriteFile(file, []byte(source), 0o644); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "javac", "-nowarn", "-proc:none", "-cp", k.classpath, file).CombinedOutput(); err != nil {
		t.Fatalf("compile %s: %v\n%s", name, err, out)
	}
	extended := *k
	extended.classpath += ":" + dir
	return &extended
}
