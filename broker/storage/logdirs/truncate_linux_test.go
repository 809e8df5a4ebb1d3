package logdirs

import (
	"errors"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"testing/synctest"

	"kvorum/broker/storage"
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

// TestKilledTruncationSurvivesPowerLoss kills the broker at each file system call of a truncation. The next process sees changes that were never fsynced, and
// its follower fetches from the log end offset that it finds. A power loss must then not bring back the records after that offset.
func TestKilledTruncationSurvivesPowerLoss(t *testing.T) {
	t.Parallel()
	for name, truncate := range map[string]func(*storage.Log) error{
		"inside a segment":     func(l *storage.Log) error { return l.TruncateTo(2) },
		"to an empty segment":  func(l *storage.Log) error { return l.TruncateTo(4) },
		"to an earlier offset": func(l *storage.Log) error { return l.TruncateFullyAndStartAt(1) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for calls, killed := 0, true; killed; calls++ {
				for seed := range uint64(4) {
					var found, recovered kafka.Offset
					if killed, found, recovered = killThenLosePower(t, calls, truncate, seed); recovered > found {
						t.Errorf("killed after %d calls, seed %d: the log ended at %d, and ends at %d after a power loss", calls, seed, found, recovered)
					}
				}
			}
		})
	}
}

// killThenLosePower kills a broker while it truncates a flushed log with segments at offsets 0 and 4. It returns the log end offsets that the next process
// finds, and the one after it, which starts after a power loss.
func killThenLosePower(t *testing.T, calls int, truncate func(*storage.Log) error, seed uint64) (killed bool, found, recovered kafka.Offset) {
	t.Helper()
	journal, parent := t.TempDir(), filepath.Join(t.TempDir(), "logs")
	process := func(do func(*powerloss.FS, *Dirs)) {
		disk, err := powerloss.New(journal)
		if err != nil {
			t.Fatal(err)
		}
		disk.SyncJournalOnly()
		d := mustOpenDirs(t, dirsOptions(t, disk, parent))
		do(disk, d)
		disk.KillAfter(0)
		_ = d.Close(1) // It fails, because it cannot write.
		if err := disk.Close(); err != nil {
			t.Fatal(err)
		}
	}
	process(func(disk *powerloss.FS, d *Dirs) {
		l := mustCreate(t, d, part("t", 0))
		appendN(t, l, 4, 1, 50, 0)
		rolled := l.Roll(testNow)
		appendN(t, l, 2, 1, 50, 0)
		if err := errors.Join(rolled, l.Flush()); err != nil {
			t.Fatal(err)
		}
		disk.KillAfter(calls)
		err := truncate(l)
		if killed = disk.Killed(); err != nil && !killed {
			t.Fatal(err)
		}
	})
	process(func(_ *powerloss.FS, d *Dirs) { found = mustGet(t, d, part("t", 0)).LogEnd() })
	if _, err := powerloss.Lose(journal, rand.New(rand.NewPCG(seed, uint64(calls)))); err != nil {
		t.Fatal(err)
	}
	process(func(_ *powerloss.FS, d *Dirs) { recovered = mustGet(t, d, part("t", 0)).LogEnd() })
	return killed, found, recovered
}
