package vfs

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"kvorum/internal/testtier"
)

// TestMountNamespaces runs the test binary in a series of new mount namespaces, like a container that restarts. The kernel reuses the number of a
// destroyed namespace, but each namespace must still get a distinct name.
func TestMountNamespaces(t *testing.T) {
	testtier.Default(t)
	if os.Getenv("KVORUM_TEST_NAMESPACE") != "" {
		p, err := PlaceOf(Default, ".")
		fmt.Println("namespace", p.Namespace, err)
		return
	}
	if name, err := mountNamespace(); err != nil || !strings.Contains(name, "]:") {
		testtier.Needs(t, "a kernel with unique mount namespace IDs", errors.Join(fmt.Errorf("the namespace is %q", name), err))
	}
	seen := map[string]bool{}
	for range 5 {
		again := exec.Command(os.Args[0], "-test.run", "^TestMountNamespaces$")
		again.Env = append(os.Environ(), "KVORUM_TEST_NAMESPACE=1")
		again.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
		out, err := again.CombinedOutput()
		if len(out) == 0 {
			testtier.Needs(t, "root, to create a mount namespace", err)
		}
		line, _, _ := strings.Cut(string(out), "\n")
		if !strings.HasPrefix(line, "namespace mnt:[") || !strings.HasSuffix(line, " <nil>") {
			t.Fatalf("unexpected output from the child process: %q, %v", out, err)
		}
		if seen[line] {
			t.Errorf("two namespaces have the same name: %s", line)
		}
		seen[line] = true
	}
}
