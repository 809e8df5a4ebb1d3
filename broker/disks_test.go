package broker

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"kvorum/config"
	"kvorum/internal/diskspace"
)

// TestLogDirsShareDiskReserve checks that log directories on the disk of the metadata log share its reserve and its status. With separate reserves,
// each would wait for the disk space that the other holds.
func TestLogDirsShareDiskReserve(t *testing.T) {
	root := t.TempDir()
	var dirs []string
	for _, name := range []string{"metadata", "a", "b"} {
		dirs = append(dirs, filepath.Join(root, name))
		if err := os.Mkdir(dirs[len(dirs)-1], 0o755); err != nil {
			t.Fatal(err)
		}
	}
	logger := slog.New(slog.DiscardHandler)
	disk, err := diskspace.Open(dirs[0], diskspace.Options{Limits: diskspace.Limits{Reserve: 1 << 20}, Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	b := &Broker{cfg: Config{Node: &config.Node{LogDirs: dirs[1:], DiskReserve: 1 << 20}, Disk: disk}, logger: logger}
	b.openDisks()
	disk.Refresh() // allocates the reserve
	if held, err := filepath.Glob(filepath.Join(root, "*", diskspace.ReserveFile)); err != nil || len(held) != 1 {
		t.Errorf("got reserve files %q (error %v), want one", held, err)
	}
	disk.RecordNoSpace()
	disk.Refresh()
	for i, s := range b.Disks() {
		if s.Directory != dirs[i+1] || s.Free != disk.Status().Free {
			t.Errorf("unexpected status %+v for %s", s, dirs[i+1])
		}
	}
	if len(b.Disks()) != 2 || len(b.ownDisks) != 0 {
		t.Errorf("got %d directories and %d disks other than the metadata log's, want 2 and 0", len(b.Disks()), len(b.ownDisks))
	}
}
