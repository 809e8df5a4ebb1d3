package vfs

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"kvorum/internal/testkit/testtier"
)

// TestMountNamespaces runs the test binary in a series of new mount namespaces, like a container that restarts. The file system may have been
// remounted in between, so no two runs may get the same mount ID.
func TestMountNamespaces(t *testing.T) {
	testtier.Default(t)
	if os.Getenv("KVORUM_TEST_NAMESPACE") != "" {
		p, err := PlaceOf(Default, ".")
		fmt.Println("mount", p.Mount, err)
		return
	}
	if p, err := PlaceOf(Default, "."); err != nil || p.Mount == 0 {
		testtier.Needs(t, "a kernel with unique mount IDs", errors.Join(errors.New("the mount has no unique ID"), err))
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
		if !strings.HasPrefix(line, "mount ") || !strings.HasSuffix(line, " <nil>") {
			t.Fatalf("unexpected output from the child process: %q, %v", out, err)
		}
		if seen[line] {
			t.Errorf("two namespaces have the same mount ID: %s", line)
		}
		seen[line] = true
	}
}
