package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// shippedSize is the size limit of the released binary, in bytes. Raise it only for a known reason.
const shippedSize = 46_000_000

// TestBinarySize links the binary as for a release and checks its size. Code that looks up methods by name (reflect's MethodByName, templates) makes the
// linker keep every exported method of every type.
func TestBinarySize(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "kvorum")
	// With -dumpdep, the linker prints its dependency graph and marks the functions that may call any method.
	link := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w -dumpdep", "-o", binary, ".")
	output, err := link.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", link, err, output[:min(len(output), 4096)])
	}
	for line := range strings.Lines(string(output)) {
		if strings.Contains(line, "<ReflectMethod>") {
			t.Fatalf("the linker keeps all exported methods, because of %s", line)
		}
	}
	stat, err := os.Stat(binary)
	if err != nil {
		t.Fatal(err)
	}
	if runtime.GOOS+"/"+runtime.GOARCH == "linux/amd64" && stat.Size() > shippedSize {
		t.Errorf("the binary has %d bytes, which exceeds the limit of %d: run `go tool nm -size -sort size` on a build without -s to find the cause", stat.Size(),
			shippedSize)
	}
}
