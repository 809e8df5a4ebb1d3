package logdirs

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"kvorum/broker/storage"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs/powerloss"
)

// A kill leaves changes in the page cache that were never fsynced, and the next process cannot tell them from durable ones. These tests kill a broker at each
// file system call of an operation, and check that a later power loss does not undo what the next process has found.

// killedHost runs one broker process after another on the same log directory.
type killedHost struct {
	t               *testing.T
	journal, parent string
	random          *rand.Rand
	calls           int
	disk            *powerloss.FS
	// interrupted is true if the kill came before the end of the operation.
	interrupted bool
}

// forEachKill calls scenario with more file system calls before the kill each time, until the operation completes. The seeds vary the power losses.
func forEachKill(t *testing.T, scenario func(*killedHost)) {
	for calls, interrupted := 0, true; interrupted && !t.Failed(); calls++ {
		for seed := range uint64(4) {
			h := &killedHost{t: t, journal: t.TempDir(), parent: filepath.Join(t.TempDir(), "logs"), random: rand.New(rand.NewPCG(seed, uint64(calls))), calls: calls}
			scenario(h)
			interrupted = h.interrupted
		}
	}
}

func (h *killedHost) must(errs ...error) {
	h.t.Helper()
	if err := errors.Join(errs...); err != nil {
		h.t.Fatal(err)
	}
}

// process starts a broker, calls do, and kills the broker.
func (h *killedHost) process(do func(*Dirs)) {
	disk, err := powerloss.New(h.journal)
	h.must(err)
	disk.SyncJournalOnly()
	h.disk = disk
	d := mustOpenDirs(h.t, dirsOptions(h.t, disk, h.parent))
	do(d)
	disk.KillAfter(0)
	_ = d.Close(1) // It fails, because it cannot write.
	h.must(disk.Close())
}

// killDuring kills the running process at one of the file system calls of an operation.
func (h *killedHost) killDuring(operation func() error) {
	h.disk.KillAfter(h.calls)
	err := operation()
	if h.interrupted = h.disk.Killed(); !h.interrupted {
		h.must(err)
	}
}

func (h *killedHost) losePower() {
	_, err := powerloss.Lose(h.journal, h.random)
	h.must(err)
}

// A follower fetches from the log end offset that it finds, so the records after that offset must not return.
func TestKilledTruncationSurvivesPowerLoss(t *testing.T) {
	t.Parallel()
	p := part("t", 0)
	for name, truncate := range map[string]func(*storage.Log) error{
		"inside a segment":     func(l *storage.Log) error { return l.TruncateTo(2) },
		"to an empty segment":  func(l *storage.Log) error { return l.TruncateTo(4) },
		"to an earlier offset": func(l *storage.Log) error { return l.TruncateFullyAndStartAt(1) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			forEachKill(t, func(h *killedHost) {
				h.process(func(d *Dirs) {
					l := mustCreate(t, d, p)
					appendN(t, l, 4, 1, 50, 0)
					h.must(l.Roll(testNow))
					appendN(t, l, 2, 1, 50, 0)
					h.must(l.Flush())
					h.killDuring(func() error { return truncate(l) })
				})
				var found kafka.Offset
				h.process(func(d *Dirs) { found = mustGet(t, d, p).LogEnd() })
				h.losePower()
				h.process(func(d *Dirs) {
					if end := mustGet(t, d, p).LogEnd(); end != found {
						t.Errorf("killed after %d calls: the log ended at %d, and ends at %d after a power loss", h.calls, found, end)
					}
				})
			})
		})
	}
}

// The controllers restore a topic once its logs are reported as synced, so the hold must then be durable.
func TestKilledHoldSurvivesPowerLoss(t *testing.T) {
	t.Parallel()
	p := part("t", 0)
	forEachKill(t, func(h *killedHost) {
		hold := func(d *Dirs) error {
			d.Hold(topicA)
			d.maintainRetained()
			return nil
		}
		h.process(func(d *Dirs) {
			l := mustCreate(t, d, p)
			appendN(t, l, 4, 1, 50, 0)
			h.must(l.Flush(), d.DeleteAndRetain(3_600_000, RetainedLog{Topic: p.Topic, TopicID: topicA, Partitions: 1}))
			d.maintainRetained()
			h.killDuring(func() error { return hold(d) })
		})
		h.process(func(d *Dirs) {
			if h.must(hold(d)); !d.RetainedLogs()[0].Synced {
				t.Fatalf("killed after %d calls: the held log is not reported as synced", h.calls)
			}
		})
		h.losePower()
		h.process(func(d *Dirs) {
			if !d.retained[retainedID{topicA, 0}].promised {
				t.Errorf("killed after %d calls: a power loss removed the hold", h.calls)
			}
		})
	})
}

// Recovery discards a compaction that has renamed only some of its files. If it is killed meanwhile, the next one must not swap in the remainder.
func TestKilledRecoveryDiscardsAnUnfinishedCompaction(t *testing.T) {
	t.Parallel()
	p := part("t", 0)
	forEachKill(t, func(h *killedHost) {
		path := func(suffix string) string { return filepath.Join(h.parent, p.String(), logfile.Name(0, suffix)) }
		h.process(func(d *Dirs) {
			l := mustCreate(t, d, p)
			appendN(t, l, 4, 1, 50, 0)
			h.must(l.Flush())
		})
		for _, suffix := range []string{logfile.Log + logfile.Swap, logfile.Index + logfile.Swap, logfile.TimeIndex + logfile.Cleaned} {
			h.must(os.WriteFile(path(suffix), []byte("output of the compaction"), 0o644))
		}
		h.process(func(d *Dirs) {
			h.killDuring(func() error { _, err := d.Get(p); return err })
		})
		h.losePower()
		h.process(func(d *Dirs) {
			if end := mustGet(t, d, p).LogEnd(); end != 4 {
				t.Errorf("killed after %d calls: the log ends at %d, want 4", h.calls, end)
			}
		})
	})
}
