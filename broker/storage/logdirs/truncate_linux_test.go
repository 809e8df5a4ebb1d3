package logdirs

import (
	"math/rand/v2"
	"path/filepath"
	"testing"
	"testing/synctest"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/internal/vfs/powerloss"
)

// TestTruncationSurvivesPowerLoss has a follower truncate flushed records without appending new ones. The diverged records must not reappear. The
// in-memory file system cannot test this, because its truncations are immediately durable.
func TestTruncationSurvivesPowerLoss(t *testing.T) {
	for name, then := range map[string]func(*Dirs) error{
		"immediately":            func(d *Dirs) error { return d.unlock() },
		"after a clean shutdown": func(d *Dirs) error { return d.Close(1) },
		"after the background tasks have run": func(d *Dirs) error {
			stop := runDirs(d)
			synctest.Wait()
			stop()
			return d.unlock()
		},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(16) { // Some seeds lose nothing.
				to := kafka.Offset(seed % 2 * 3)
				synctest.Test(t, func(t *testing.T) {
					if end := endAfterLoss(t, to, then, rand.New(rand.NewPCG(seed, 1))); end != to {
						t.Errorf("seed %d: truncated to %d, but the log end offset is %d", seed, to, end)
					}
				})
			}
		})
	}
}

// endAfterLoss truncates a flushed log, calls then, simulates a power loss, and returns the recovered log end offset.
func endAfterLoss(t *testing.T, to kafka.Offset, then func(*Dirs) error, random *rand.Rand) kafka.Offset {
	t.Helper()
	journal, parent := t.TempDir(), filepath.Join(t.TempDir(), "logs")
	disk, err := powerloss.New(journal)
	if err != nil {
		t.Fatal(err)
	}
	d := mustOpenDirs(t, dirsOptions(t, disk, parent))
	l := mustCreate(t, d, part("t", 0))
	appendN(t, l, 5, 1, 50, 0)
	for _, step := range []func() error{l.Flush, func() error { return l.TruncateTo(to) }, func() error { return then(d) }} {
		if err := step(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := powerloss.Lose(journal, random); err != nil {
		t.Fatal(err)
	}
	d = mustOpenDirs(t, dirsOptions(t, vfs.Default, parent))
	defer func() { _ = d.Close(2) }()
	return mustGet(t, d, part("t", 0)).LogEnd()
}
