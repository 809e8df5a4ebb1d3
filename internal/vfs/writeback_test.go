package vfs

import (
	"os"
	"runtime"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
)

// TestWriteBack checks that WriteBack succeeds on a real directory, fails on a missing one, and does nothing on an in-memory file system.
func TestWriteBack(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/f", []byte("x"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := WriteBack(Default, dir); err != nil {
		t.Fatal(err)
	}
	if err := WriteBack(Default, dir+"/none"); err == nil && runtime.GOOS == "linux" {
		t.Fatal("WriteBack succeeded on a missing directory")
	}
	if err := WriteBack(pebblevfs.NewMem(), dir+"/none"); err != nil {
		t.Fatal(err)
	}
}
