package vfs

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

func TestReadLeavesTheAccessTime(t *testing.T) {
	path, before := filepath.Join(t.TempDir(), "segment"), time.Unix(1_000_000, 0)
	f, err := OpenReadWrite(Default, path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	SkipAccessTime(f)
	if _, err := f.WriteAt([]byte("batch"), 0); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(path, before, time.Time{}); err != nil {
		t.Fatal(err)
	}
	if _, err := f.ReadAt(make([]byte, 5), 0); err != nil {
		t.Fatal(err)
	}
	var stat syscall.Stat_t
	if err := syscall.Stat(path, &stat); err != nil || !time.Unix(stat.Atim.Unix()).Equal(before) {
		t.Errorf("got access time %v (error: %v), want %v", time.Unix(stat.Atim.Unix()), err, before)
	}
}
