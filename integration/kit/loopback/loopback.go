// Package loopback reserves TCP ports on 127.0.0.1 for exclusive use by a test. A node's port must be known before the node starts, because its peers
// are configured with it, and must stay reserved while the node is down. Ports are therefore chosen below the kernel's ephemeral range. Each port is
// reserved with a file lock, which is released when the process exits.
package loopback

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
)

// The range of ports to reserve from. It is above the well-known services and below the kernel's ephemeral range (32768 on Linux).
const (
	firstPort = 20000
	lastPort  = 32000
)

// lockDir holds the lock files. It ignores TMPDIR, because test runs with different temporary directories still share the machine's ports. Each user has
// a separate directory, because other users cannot write to one that root has created.
var lockDir = "/tmp/kvorum-ports-" + strconv.Itoa(os.Getuid())

// attempts limits the search for a free port. If this many random ports are all in use, the range is considered full.
const attempts = 1000

// Address returns 127.0.0.1:port with a port that is reserved until the test ends.
func Address(t testing.TB) string {
	t.Helper()
	if err := os.MkdirAll(lockDir, 0o777); err != nil {
		t.Fatalf("reserve a port: %v", err)
	}
	for range attempts {
		port := firstPort + rand.IntN(lastPort-firstPort)
		held, err := reserve(filepath.Join(lockDir, strconv.Itoa(port)), port)
		if err == nil {
			t.Cleanup(func() { held.Close() })
			return fmt.Sprintf("127.0.0.1:%d", port)
		}
	}
	t.Fatalf("reserve a port: tried %d random ports from %d to %d, and all were in use", attempts, firstPort, lastPort)
	return ""
}

// Addresses returns n addresses.
func Addresses(t testing.TB, n int) []string {
	t.Helper()
	out := make([]string, n)
	for i := range out {
		out[i] = Address(t)
	}
	return out
}

// reserve locks the port's file and verifies that nothing is listening on the port. The file is never removed, because two processes could then lock
// different files with the same name.
func reserve(path string, port int) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o666)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		f.Close()
		return nil, err
	}
	l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, l.Close()
}
