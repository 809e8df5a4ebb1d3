//go:build linux

package disk

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

func writeTo(m *Image) error {
	return os.WriteFile(filepath.Join(m.dir, "file"), make([]byte, 1<<20), 0o600)
}

func TestFullImageRejectsWrites(t *testing.T) {
	m := MountImage(t, t.TempDir())
	m.Fill()
	if err := writeTo(m); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("write to a full image: got %v, want ENOSPC", err)
	}
	m.Free()
	if err := writeTo(m); err != nil {
		t.Error(err)
	}
}

func TestFrozenImageBlocksWritesUntilTheTestEnds(t *testing.T) {
	m := MountImage(t, t.TempDir())
	Freeze(m)
	written := make(chan error, 1)
	go func() { written <- writeTo(m) }()
	select {
	case err := <-written:
		t.Fatalf("a write to a frozen image returned %v", err)
	case <-time.After(200 * time.Millisecond):
	}
	t.Cleanup(func() {
		if err := <-written; err != nil {
			t.Error(err)
		}
	})
}
