package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// shippedSize is the most that the binary may have as it is shipped, in bytes: whoever goes beyond knows for what.
const shippedSize = 46_000_000

// TestSize links the binary as it is shipped. What finds methods by names that the linker cannot see (reflect's
// MethodByName, templates) makes it keep every exported method of every type.
func TestSize(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "kvorum")
	// The linker says what depends on what, and marks what may call any method.
	link := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w -dumpdep", "-o", binary, ".")
	said, err := link.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", link, err, said[:min(len(said), 4096)])
	}
	for line := range strings.Lines(string(said)) {
		if strings.Contains(line, "<ReflectMethod>") {
			t.Fatalf("the linker keeps all exported methods, because of %s", line)
		}
	}
	stat, err := os.Stat(binary)
	if err != nil {
		t.Fatal(err)
	}
	if runtime.GOOS+"/"+runtime.GOARCH == "linux/amd64" && stat.Size() > shippedSize {
		t.Errorf("the binary has %d bytes, more than %d: `go tool nm -size -sort size` of one without -s says whose they are", stat.Size(), shippedSize)
	}
}
