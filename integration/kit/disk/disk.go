//go:build linux

// Package disk gives a node its own small file system, which a test can fill and free while the node runs. It needs a mount namespace (unshare). If
// the system does not provide one, the test is skipped. An Image can also be frozen, and needs root and a loop device instead.
package disk

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// insideEnv is the environment variable that marks the process running in its own mount namespace.
const insideEnv = "KVORUM_TEST_INSIDE_NAMESPACE"

// InMountNamespace reruns the calling test in a new mount namespace. It returns true in the rerun and false in the original process.
func InMountNamespace(t *testing.T) bool {
	t.Helper()
	testtier.Default(t)
	if os.Getenv(insideEnv) != "" {
		return true
	}
	testtier.Needs(t, "mount namespaces (unshare -rm)", exec.Command("unshare", "-rm", "true").Run())
	cmd := exec.CommandContext(t.Context(), "unshare", "-rm", os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=15m")
	cmd.Env = append(os.Environ(), insideEnv+"=1", "KVORUM_BINARY="+cluster.Binary(t))
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}
	if bytes.Contains(out, []byte("--- SKIP")) { // The rerun exits with status 0 after a skip.
		t.Skip("the rerun in a mount namespace skipped a test")
	}
	return false
}

// Disk is a file system in memory that holds a node's log directory.
type Disk struct {
	t      testing.TB
	filler string
	stop   chan struct{} // closed to stop filling the disk
	done   chan struct{}
}

// MoveTo moves the log directory of a formatted node to a new Disk of 128 MiB.
func MoveTo(t testing.TB, n *cluster.Node) *Disk {
	t.Helper()
	return MoveToSized(t, n, 128<<20)
}

// MoveToSized is like MoveTo, for a Disk of the given size. Outside a mount namespace, it needs root.
func MoveToSized(t testing.TB, n *cluster.Node, size int64) *Disk {
	t.Helper()
	dir := n.DataDir()
	if err := os.Rename(dir, dir+".formatted"); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	unmountAtExit(t, dir)
	if err := syscall.Mount("none", dir, "tmpfs", 0, fmt.Sprint("size=", size)); errors.Is(err, syscall.EPERM) {
		testtier.Needs(t, "root, to mount a tmpfs", err)
	} else if err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(dir, os.DirFS(dir+".formatted")); err != nil {
		t.Fatal(err)
	}
	return &Disk{t: t, filler: filepath.Join(dir, "hog")}
}

// Usage returns the used and the total bytes of the disk.
func (d *Disk) Usage() (used, total int64) {
	d.t.Helper()
	var stat syscall.Statfs_t
	if err := syscall.Statfs(filepath.Dir(d.filler), &stat); err != nil {
		d.t.Fatal(err)
	}
	return int64(stat.Blocks-stat.Bavail) * int64(stat.Bsize), int64(stat.Blocks) * int64(stat.Bsize)
}

// FillTo creates a file that brings the usage of the disk up to percent. Unlike Fill, it does not consume space that is freed later.
func (d *Disk) FillTo(percent int64) {
	d.t.Helper()
	used, total := d.Usage()
	f, err := os.Create(d.filler)
	if err == nil {
		err = errors.Join(syscall.Fallocate(int(f.Fd()), 0, 0, total*percent/100-used), f.Close())
	}
	if err != nil {
		d.t.Fatalf("fill the disk to %d%%: %v", percent, err)
	}
}

// Fill consumes all free disk space, including any that is freed later, until Free is called. It returns when the disk first becomes full.
func (d *Disk) Fill() {
	d.t.Helper()
	f, err := os.Create(d.filler)
	if err != nil {
		d.t.Fatal(err)
	}
	d.stop, d.done = make(chan struct{}), make(chan struct{})
	first := make(chan struct{})
	go func() {
		defer close(d.done)
		defer f.Close()
		for full := false; ; time.Sleep(5 * time.Millisecond) {
			for err = error(nil); err == nil; {
				_, err = f.Write(make([]byte, 64<<10))
			}
			if !errors.Is(err, syscall.ENOSPC) {
				d.t.Errorf("fill the disk: %v", err)
			}
			if !full {
				full = true
				close(first)
			}
			select {
			case <-d.stop:
				return
			default:
			}
		}
	}()
	<-first
}

// Free stops filling the disk and releases the space.
func (d *Disk) Free() {
	d.t.Helper()
	close(d.stop)
	<-d.done
	if err := os.Remove(d.filler); err != nil {
		d.t.Fatal(err)
	}
}
