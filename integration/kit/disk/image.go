//go:build linux

package disk

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"kvorum/internal/testkit/testtier"
)

const (
	// imageBytes is the size of an image. The file is sparse, and Fill writes no data to it.
	imageBytes = 4 << 30
	blockBytes = 4 << 10
)

// unmountScript thaws and unmounts a directory when its standard input is closed. The input also closes if the test binary times out or is killed.
// A process that waits for a frozen file system cannot be killed, so the thaw must not depend on the test's cleanup functions.
const unmountScript = `trap '' HUP TERM; read -r _; mountpoint -q "$1" || exit 0; fsfreeze --unfreeze "$1"; umount --lazy "$1"`

// Image is a loop-mounted ext4 file system that holds a node's log directory. A test can freeze or fill it while the node runs.
type Image struct {
	t           testing.TB
	dir, file   string
	device      uint64 // identifies the mounted file system
	stopFilling func() // nil unless the image is full
	// ballast is nil until SetBallast is called.
	ballast      *os.File
	ballastBytes int64

	mu     sync.Mutex
	frozen bool
}

// MountImage moves the contents of dir to a new image, which is mounted at dir until the test ends. The test is skipped if the system cannot mount
// an image.
func MountImage(t testing.TB, dir string) *Image {
	t.Helper()
	testtier.Default(t)
	_, err := exec.LookPath("fsfreeze")
	testtier.Needs(t, "fsfreeze", err)
	file := filepath.Join(t.TempDir(), "disk.img")
	if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Truncate(file, imageBytes)); err != nil {
		t.Fatal(err)
	}
	unmountAtExit(t, dir)
	err = run("mkfs.ext4", "-q", "-m", "0", "-b", fmt.Sprint(blockBytes), "-E", "lazy_itable_init=1,lazy_journal_init=1,nodiscard", "-d", dir, file)
	if err == nil {
		err = mountLoop(file, dir)
	}
	testtier.Needs(t, "root and mkfs.ext4, to mount a disk image", err)
	if err := os.Remove(filepath.Join(dir, "lost+found")); err != nil { // Apache Kafka rejects unknown directories.
		t.Fatal(err)
	}
	m := &Image{t: t, dir: dir, file: file, device: deviceOf(t, dir)}
	// The context is canceled before the cleanup functions kill the nodes and wait for them.
	var thawing sync.WaitGroup
	thawing.Go(func() {
		<-t.Context().Done()
		m.Thaw()
	})
	t.Cleanup(func() {
		thawing.Wait()
		m.Free()
		m.closeBallast()
	})
	return m
}

func mountLoop(file, dir string) error { return run("mount", "-o", "loop,noinit_itable", file, dir) }

func unmountAtExit(t testing.TB, dir string) {
	t.Helper()
	cmd := exec.Command("sh", "-c", unmountScript, "sh", dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // An interrupt for the test must not reach the script.
	input, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(input.Close(), cmd.Wait()); err != nil {
			t.Errorf("unmount %s: %v", dir, err)
		}
	})
}

func deviceOf(t testing.TB, path string) uint64 {
	t.Helper()
	var stat syscall.Stat_t
	if err := syscall.Stat(path, &stat); err != nil {
		t.Fatalf("stat %s: %v", path, err)
	}
	return uint64(stat.Dev)
}

// requireMounted keeps a fault from reaching the file system underneath the mount point.
func (m *Image) requireMounted() {
	m.t.Helper()
	if deviceOf(m.t, m.dir) != m.device || deviceOf(m.t, filepath.Dir(m.dir)) == m.device {
		m.t.Fatalf("the image is not mounted at %s", m.dir)
	}
}

// Freeze blocks all writes to the images until Thaw is called or the test ends. It freezes them concurrently, because each must be flushed first.
func Freeze(images ...*Image) {
	var freezing sync.WaitGroup
	defer freezing.Wait()
	for _, m := range images {
		m.requireMounted()
		freezing.Go(func() { m.setFrozen(true, "--freeze") })
	}
}

// Thaw lets writes continue. It does nothing if the image is not frozen.
func (m *Image) Thaw() { m.setFrozen(false, "--unfreeze") }

func (m *Image) setFrozen(frozen bool, flag string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.frozen == frozen {
		return
	}
	if err := run("fsfreeze", flag, m.dir); err != nil {
		m.t.Error(err)
		return
	}
	m.frozen = frozen
}

// Fill consumes all free disk space, including any that is freed later, until Free is called. It returns when the disk first becomes full.
func (m *Image) Fill() {
	m.t.Helper()
	m.requireMounted()
	f, err := os.Create(filepath.Join(m.dir, "filler"))
	if err != nil {
		m.t.Fatal(err)
	}
	size := m.allocate(f, 0)
	ctx, cancel := context.WithCancel(m.t.Context())
	var filling sync.WaitGroup
	filling.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
			size = m.allocate(f, size)
		}
	})
	m.stopFilling = func() {
		cancel()
		filling.Wait()
		// Without the flush, a power loss could bring the file back.
		if err := errors.Join(f.Close(), os.Remove(f.Name()), run("sync", m.dir)); err != nil {
			m.t.Error(err)
		}
	}
}

// allocate extends a file of the given size until no block is available, and returns the new size.
func (m *Image) allocate(f *os.File, size int64) int64 {
	for {
		var stat syscall.Statfs_t
		err := syscall.Fstatfs(int(f.Fd()), &stat)
		length := int64(stat.Bavail+1) / 2 * blockBytes // Half leaves space for the file's own extent blocks.
		if err == nil && length > 0 {
			err = syscall.Fallocate(int(f.Fd()), 0, size, length)
		}
		if err != nil && !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EINTR) {
			m.t.Errorf("fill %s: %v", m.dir, err)
		}
		if err != nil || length == 0 {
			return size
		}
		size += length
	}
}

// Free releases the space that Fill consumed, if any. The image must not be frozen.
func (m *Image) Free() {
	if m.stopFilling != nil {
		m.stopFilling()
		m.stopFilling = nil
	}
}

func run(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %q: %w: %s", name, args, err, out)
	}
	return nil
}
