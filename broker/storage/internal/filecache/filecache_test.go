package filecache

import (
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
)

// TestFilesInUseStayOpen checks that files in use are not evicted, and that files above the limit are closed as soon as they are released.
func TestFilesInUseStayOpen(t *testing.T) {
	c := New(pebblevfs.NewMem(), 2)
	files := []*File{c.File("/a"), c.File("/b"), c.File("/c"), c.File("/d")}
	for i, f := range files {
		if _, err := f.Acquire(); err != nil {
			t.Fatal(err)
		}
		if c.Open() != i+1 || c.OverLimit() != (i+1 > 2) {
			t.Fatalf("%d files are open, over the limit: %t", c.Open(), c.OverLimit())
		}
	}
	for _, f := range files {
		f.Release()
	}
	if c.Open() != 2 || c.OverLimit() {
		t.Errorf("%d files are open while none is in use, over the limit: %t", c.Open(), c.OverLimit())
	}
	for _, f := range files { // The closed files are reopened and evict others.
		if _, err := f.Acquire(); err != nil {
			t.Fatal(err)
		}
		f.Release()
	}
	if c.Open() != 2 {
		t.Errorf("got %d open files, want 2", c.Open())
	}
	for _, f := range files {
		if err := f.Invalidate(); err != nil {
			t.Fatal(err)
		}
	}
	if c.Open() != 0 {
		t.Errorf("got %d open files after invalidating all, want 0", c.Open())
	}
}
