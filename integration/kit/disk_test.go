//go:build processes && linux

package kit

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"kvorum/integration/kit/disk"
)

func writeTo(dir string) error {
	return os.WriteFile(filepath.Join(dir, "file"), make([]byte, 1<<20), 0o600)
}

func TestFullImageRejectsWrites(t *testing.T) {
	dir := t.TempDir()
	m := disk.MountImage(t, dir)
	m.Fill()
	if err := writeTo(dir); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("write to a full image: got %v, want ENOSPC", err)
	}
	m.Free()
	if err := writeTo(dir); err != nil {
		t.Error(err)
	}
}

func TestFrozenImageBlocksWritesUntilTheTestEnds(t *testing.T) {
	dir := t.TempDir()
	m := disk.MountImage(t, dir)
	disk.Freeze(m)
	written := make(chan error, 1)
	go func() { written <- writeTo(dir) }()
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
