package storage

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"kvorum/internal/diskspace"
	"kvorum/internal/vfs"
)

// mountExt4 mounts a file system of its own, where alone room is reserved.
func mountExt4(t *testing.T, size int64) string {
	t.Helper()
	image, dir := filepath.Join(t.TempDir(), "image"), t.TempDir()
	if err := os.WriteFile(image, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(image, size); err != nil {
		t.Fatal(err)
	}
	for _, command := range [][]string{{"mkfs.ext4", "-q", "-m", "0", image}, {"mount", "-o", "loop", image, dir}} {
		if out, err := exec.CommandContext(t.Context(), command[0], command[1:]...).CombinedOutput(); err != nil {
			t.Skipf("skipped: no ext4 of its own can be mounted: %v, %s", err, out)
		}
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// TestReservedRoomIsGivenBack: a segment that grows by large appends has little more room
// on the disk than it needs, and none once it is full or cut, or its log closed.
func TestReservedRoomIsGivenBack(t *testing.T) {
	o := testOptions(t, vfs.Default, mountExt4(t, 256<<20))
	o.Config.MaxMessageBytes = 2 << 20
	l := mustOpen(t, o)
	idle := func(when string) int64 {
		t.Helper()
		if err := l.Flush(); err != nil { // blocks that are only promised are counted later
			t.Fatal(err)
		}
		files, err := filepath.Glob(filepath.Join(o.Dir, "*"+logSuffix))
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
	const block = 64 << 10 // and what the file system needs to find them
	want := appendN(t, l, 32, 1000, 1000, 1)
	if got := idle("active"); got <= block || got > maxAhead {
		t.Errorf("an active segment of %d bytes has %d more on the disk", l.Size(), got)
	}
	if err := l.Roll(testNow); err != nil {
		t.Fatal(err)
	}
	if got := idle("full"); got > block {
		t.Errorf("a full segment has %d bytes on the disk that nobody writes to", got)
	}
	want = append(want, appendN(t, l, 32, 1000, 1000, 1)...)
	if err := l.TruncateTo(l.LogEnd() - 1000); err != nil {
		t.Fatal(err)
	}
	if got := idle("cut"); got > block {
		t.Errorf("a segment that was cut has %d bytes on the disk that nobody writes to", got)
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
		t.Errorf("a log that was closed has %d bytes on the disk that nobody writes to", got)
	}
	if got := readAll(t, l, 8<<20); !bytes.Equal(got, kept) {
		t.Errorf("%d bytes came back, want %d", len(got), len(kept))
	}
}

// TestReserveLeavesOthersTheLastRoom: on a disk that is nearly full an append takes what it needs. Asked for more than
// there is, ext4 takes all that is left, and nobody else can write.
func TestReserveLeavesOthersTheLastRoom(t *testing.T) {
	o := testOptions(t, vfs.Default, mountExt4(t, 128<<20))
	l := mustOpen(t, o)
	defer l.Close()
	appendN(t, l, 32, 1000, 1000, 1)
	if err := l.TruncateTo(l.LogEnd() - 1000); err != nil { // nothing is reserved now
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
		t.Errorf("of %d bytes that were free an append of 100 kB has left %d", last, left)
	}
}

// TestGivingBackRoomKeepsTheAgeOfASegment: after a restart the time of its file is all that tells
// how old records without timestamps are.
func TestGivingBackRoomKeepsTheAgeOfASegment(t *testing.T) {
	l := mustOpen(t, testOptions(t, vfs.Default, t.TempDir()))
	written := time.Unix(1_000_000_000, 0)
	keeps := func(when string, do func() error) {
		t.Helper()
		appendN(t, l, 1, 1, 100, 1)
		s := l.active()
		s.reserved = s.size.Load() + minReserve // as on ext4
		path := s.log.name()
		if err := errors.Join(os.Chtimes(path, written, written), do()); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if !info.ModTime().Equal(written) {
			t.Errorf("%s: a segment of %v seems to be of %v", when, written, info.ModTime())
		}
	}
	keeps("rolled", func() error { return l.Roll(testNow) })
	keeps("closed", l.Close)
}
