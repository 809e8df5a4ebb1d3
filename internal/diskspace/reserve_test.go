package diskspace

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"kvorum/internal/testkit/testtier"
)

// TestFailedReserveLeavesNoFile checks that a failed allocation leaves no file, which the next start would interpret as a full disk.
func TestFailedReserveLeavesNoFile(t *testing.T) {
	const full = "/dev/full" // every write fails with ENOSPC
	_, err := os.Stat(full)
	testtier.Needs(t, full, err)
	r := reserve{path: filepath.Join(t.TempDir(), ReserveFile)}
	if err := os.Symlink(full, r.path); err != nil {
		t.Fatal(err)
	}
	if err := r.resize(mib); err == nil || r.known || r.held != 0 {
		t.Errorf("reserve on a full disk: %+v, %v", r, err)
	}
	if _, err := os.Lstat(r.path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a failed allocation left a file: %v", err)
	}
}

// TestOneReserveForEachDisk checks that all directories on a disk share one monitor and one reserve.
func TestOneReserveForEachDisk(t *testing.T) {
	s := newFakeDisk(t, 100*mib)
	d := s.open(limits)
	s.want(d, Enough, 2*mib)
	other := t.TempDir()
	if err := os.WriteFile(filepath.Join(other, ReserveFile), []byte("held back"), 0o644); err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]bool{s.dir: true, other: true, "/proc": false, filepath.Join(other, "none"): false} {
		if covers, err := d.Covers(dir); covers != want || err != nil {
			t.Errorf("%s: %t, %v", dir, covers, err)
		}
	}
	if _, err := os.Stat(filepath.Join(other, ReserveFile)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the disk has two reserves: %v", err)
	}
	s.want(d, Enough, 2*mib)
}
