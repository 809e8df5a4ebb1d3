package node

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"kvorum/config"
	"kvorum/internal/diskspace"
)

// TestStartupReclaimsDiskSpace checks that a node that starts on a full disk removes the broker's deleted logs. Nothing else removes them until the
// metadata log has free space.
func TestStartupReclaimsDiskSpace(t *testing.T) {
	for name, c := range map[string]struct {
		usage diskspace.Usage
		kept  bool
	}{
		"no free bytes":  {diskspace.Usage{Total: 1 << 30}, false},
		"no free inodes": {diskspace.Usage{Total: 1 << 30, Free: 1 << 30, Files: 3200}, false},
		"free space":     {diskspace.Usage{Total: 1 << 30, Free: 1 << 30, Files: 3200, FreeFiles: 3000}, true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			gone, log := filepath.Join(dir, "t-0.0123456789abcdef0123456789abcdef-delete"), filepath.Join(dir, "t-1")
			for _, path := range []string{gone, log} {
				if err := os.Mkdir(path, 0o755); err != nil {
					t.Fatal(err)
				}
			}
			logger := slog.New(slog.DiscardHandler)
			disk, err := diskspace.Open(dir, diskspace.Options{
				Limits: diskspace.Limits{MinFree: 1 << 20}, Logger: logger,
				Measure: func(string) (diskspace.Usage, error) { return c.usage, nil },
			})
			if err != nil {
				t.Fatal(err)
			}
			reclaimDiskSpace(&config.Node{Broker: &config.Broker{}, LogDirs: []string{dir}}, disk, logger)
			if _, err := os.Stat(gone); (err == nil) != c.kept {
				t.Errorf("stat of the deleted directory: %v", err)
			}
			if _, err := os.Stat(log); err != nil {
				t.Errorf("stat of the live log: %v", err)
			}
		})
	}
}
