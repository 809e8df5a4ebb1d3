package storage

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

	"golang.org/x/sys/unix"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/diskspace"
	"kvorum/internal/testkit/testtier"
	"kvorum/internal/vfs"
)

// mountExt4 mounts a dedicated ext4 file system, because space is preallocated only on ext4.
func mountExt4(t *testing.T, size int64) string {
	t.Helper()
	testtier.Default(t)
	image, dir := filepath.Join(t.TempDir(), "image"), t.TempDir()
	if err := os.WriteFile(image, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(image, size); err != nil {
		t.Fatal(err)
	}
	for _, command := range [][]string{{"mkfs.ext4", "-q", "-m", "0", image}, {"mount", "-o", "loop", image, dir}} {
		if out, err := exec.CommandContext(t.Context(), command[0], command[1:]...).CombinedOutput(); err != nil {
			testtier.Needs(t, "root and mkfs.ext4, to mount a disk image", fmt.Errorf("%w: %s", err, out))
		}
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// TestPreallocatedSpaceIsReleased checks that a segment that grows by large appends has only a little preallocated space, and none after it is rolled
// or truncated or its log is closed.
func TestPreallocatedSpaceIsReleased(t *testing.T) {
	o := testOptions(t, vfs.Default, mountExt4(t, 256<<20))
	o.Config.MaxMessageBytes = 2 << 20
	l := mustOpen(t, o)
	idle := func(when string) int64 {
		t.Helper()
		if err := l.Flush(); err != nil { // Delayed allocations are not counted until they are flushed.
			t.Fatal(err)
		}
		files, err := filepath.Glob(filepath.Join(o.Dir, "*"+logfile.Log))
		if err != nil || len(files) == 0 {
			t.Fatalf("%s: %v, %v", when, files, err)
		}
		var idle int64
		for _, file := range files {
			info, err := os.Stat(file)
			if err != nil {
				t.Fatal(err)
			}
			idle += info.Sys().(*syscall.Stat_t).Blocks*512 - info.Size()
		}
		return idle
	}
	const block = 64 << 10                   // includes the file system's metadata for the blocks
	want := appendN(t, l, 2000, 15, 1000, 1) // the Java producer's default batch size
	if got := idle("active"); got <= block || got > maxAhead {
		t.Errorf("active segment of %d bytes has an unexpected %d preallocated bytes", l.Size(), got)
	}
	if err := l.Roll(testNow); err != nil {
		t.Fatal(err)
	}
	if got := idle("full"); got > block {
		t.Errorf("rolled segment has %d unused preallocated bytes", got)
	}
	want = append(want, appendN(t, l, 32, 1000, 1000, 1)...)
	if err := l.TruncateTo(l.LogEnd() - 1000); err != nil {
		t.Fatal(err)
	}
	if got := idle("truncated"); got > block {
		t.Errorf("truncated segment has %d unused preallocated bytes", got)
	}
	kept := want[:l.Size()]
	kept = append(kept[:len(kept):len(kept)], appendN(t, l, 2, 1000, 1000, 1)...)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	o.Clean, o.RecoveryPoint = true, l.LogEnd()
	l = mustOpen(t, o)
	defer l.Close()
	if got := idle("closed"); got > 2*block {
		t.Errorf("closed log has %d unused preallocated bytes", got)
	}
	if got := storagetest.ReadAll(t, l, 8<<20); !bytes.Equal(got, kept) {
		t.Errorf("got %d bytes after reopening, want %d", len(got), len(kept))
	}
}

// TestNoPreallocationOnNearlyFullDisk checks that an append to a nearly full disk takes only the space that it needs. If a preallocation exceeds the
// free space, ext4 allocates all of it, and all other writes fail.
func TestNoPreallocationOnNearlyFullDisk(t *testing.T) {
	o := testOptions(t, vfs.Default, mountExt4(t, 128<<20))
	l := mustOpen(t, o)
	defer l.Close()
	appendN(t, l, 32, 1000, 1000, 1)
	if err := l.TruncateTo(l.LogEnd() - 1000); err != nil { // This releases the preallocated space.
		t.Fatal(err)
	}
	free := func() int64 {
		t.Helper()
		u, err := diskspace.Measure(o.Dir)
		if err != nil {
			t.Fatal(err)
		}
		return u.Free
	}
	const last = 1 << 20
	ballast, err := os.Create(filepath.Join(o.Dir, "ballast"))
	if err != nil {
		t.Fatal(err)
	}
	defer ballast.Close()
	if err := errors.Join(l.Flush(), unix.Fallocate(int(ballast.Fd()), 0, 0, free()-last)); err != nil {
		t.Fatal(err)
	}
	appendN(t, l, 1, 100, 1000, 1)
	if left := free(); left < last/2 {
		t.Errorf("%d bytes were free, and an append of 100 kB left only %d", last, left)
	}
}

// TestReleasingSpaceKeepsModTime checks that releasing preallocated space preserves the modification time. After a restart, that time alone
// determines the age of records without timestamps.
func TestReleasingSpaceKeepsModTime(t *testing.T) {
	l := mustOpen(t, testOptions(t, vfs.Default, t.TempDir()))
	written := time.Unix(1_000_000_000, 0)
	keeps := func(when string, do func() error) {
		t.Helper()
		appendN(t, l, 1, 1, 100, 1)
		s := l.active()
		s.reserved = s.size.Load() + minReserve // as on ext4
		path := s.log.Name()
		if err := errors.Join(os.Chtimes(path, written, written), do()); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if !info.ModTime().Equal(written) {
			t.Errorf("%s: modification time changed from %v to %v", when, written, info.ModTime())
		}
	}
	keeps("rolled", func() error { return l.Roll(testNow) })
	keeps("closed", l.Close)
}
