package logdirs

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testtier"
	"kvorum/internal/vfs/powerloss"
)

// A kill leaves changes in the page cache that were never fsynced, and the next process cannot tell them from durable ones. These tests kill a broker at each
// file system call of an operation, and check that a later power loss does not undo what the next process has found.

// killedHost runs one broker process after another on the same log directory.
type killedHost struct {
	t               *testing.T
	journal, parent string
	seed            uint64
	calls           int
	disk            *powerloss.FS
	// interrupted is true if the kill came before the end of the operation.
	interrupted bool
}

// descendingFS lists names in descending order. A real file system may use any order, and this one puts the transaction index before its log file.
type descendingFS struct{ *powerloss.FS }

func (fs descendingFS) List(dir string) ([]string, error) {
	names, err := fs.FS.List(dir)
	slices.Sort(names)
	slices.Reverse(names)
	return names, err
}

// forEachKill calls scenario with more file system calls before the kill each time, until the operation completes. The seeds vary the power losses.
func forEachKill(t *testing.T, scenario func(*killedHost)) {
	for calls, interrupted := 0, true; interrupted && !t.Failed(); calls++ {
		for seed := range uint64(4) {
			h := &killedHost{t: t, journal: t.TempDir(), parent: filepath.Join(t.TempDir(), "logs"), seed: seed, calls: calls}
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
	d := mustOpenDirs(h.t, dirsOptions(h.t, descendingFS{disk}, h.parent))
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
	_, err := powerloss.Lose(h.journal, rand.New(rand.NewPCG(h.seed, uint64(h.calls))))
	h.must(err)
}

// A follower fetches from the log end offset that it finds, so the records after that offset must not return.
func TestKilledTruncationSurvivesPowerLoss(t *testing.T) {
	t.Parallel()
	testtier.Sequential(t)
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
			d.Retained.Hold(topicA)
			d.Retained.maintain()
			return nil
		}
		h.process(func(d *Dirs) {
			l := mustCreate(t, d, p)
			appendN(t, l, 4, 1, 50, 0)
			h.must(l.Flush(), d.DeleteAndRetain(3_600_000, RetainedLog{Topic: p.Topic, TopicID: topicA, Partitions: 1}))
			d.Retained.maintain()
			h.killDuring(func() error { return hold(d) })
		})
		h.process(func(d *Dirs) {
			if h.must(hold(d)); !d.Retained.List()[0].Synced {
				t.Fatalf("killed after %d calls: the held log is not reported as synced", h.calls)
			}
		})
		h.losePower()
		h.process(func(d *Dirs) {
			if k := d.Retained.byID[retainedID{topicA, 0}]; k == nil || !k.promised {
				t.Errorf("killed after %d calls: a power loss removed the hold", h.calls)
			}
		})
	})
}

// Each case changes the files of a log with segments at offsets 0, 2 and 4, as an interrupted rewrite leaves them. Recovery must finish or discard the rewrite
// as a whole, even if it is killed itself.
func TestKilledRecoveryOfARewrite(t *testing.T) {
	t.Parallel()
	testtier.Sequential(t)
	p := part("t", 0)
	type path func(base kafka.Offset, suffix string) string
	write := func(name string) error { return os.WriteFile(name, []byte("output of the rewrite"), 0o644) }
	// merge writes the first two segments to one file, as a compaction that removes nothing does.
	merge := func(at path, suffix string) error {
		first, err1 := os.ReadFile(at(0, logfile.Log))
		second, err2 := os.ReadFile(at(2, logfile.Log))
		return errors.Join(err1, err2, os.WriteFile(at(0, suffix), append(first, second...), 0o644))
	}
	for name, c := range map[string]struct {
		interrupt func(path) error
		// txnIndex is true if the segment at offset 2 must end up with a transaction index.
		txnIndex bool
		// mayBeCorrupt is true if only the last segment must be intact.
		mayBeCorrupt bool
	}{
		"only some files are renamed": {interrupt: func(at path) error {
			return errors.Join(write(at(2, logfile.Log+logfile.Swap)), write(at(2, logfile.Index+logfile.Swap)), write(at(2, logfile.TimeIndex+logfile.Cleaned)))
		}},
		"Apache Kafka has renamed only the second part of a split": {interrupt: func(at path) error {
			return errors.Join(write(at(2, logfile.Log+logfile.Cleaned)), write(at(3, logfile.Log+logfile.Swap)))
		}},
		"the first part of that split starts after the base offset": {interrupt: func(at path) error {
			return errors.Join(merge(at, logfile.Log), os.Remove(at(2, logfile.Log)),
				write(at(1, logfile.Log+logfile.Cleaned)), write(at(3, logfile.Log+logfile.Swap)))
		}},
		"the originals of a finished swap still exist": {interrupt: func(at path) error { return merge(at, logfile.Log+logfile.Swap) }},
		"a base offset in the middle of a finished swap is corrupt": {mayBeCorrupt: true, interrupt: func(at path) error {
			err := merge(at, logfile.Log+logfile.Swap)
			data, failure := os.ReadFile(at(0, logfile.Log+logfile.Swap))
			data[len(data)/4+2] ^= 1 // This is in the base offset of the second of four batches.
			return errors.Join(err, failure, os.WriteFile(at(0, logfile.Log+logfile.Swap), data, 0o644))
		}},
		"the original is gone, and another rewrite has left a file": {txnIndex: true, interrupt: func(at path) error {
			err := errors.Join(write(at(0, logfile.Log+logfile.Cleaned)), os.WriteFile(at(2, logfile.TxnIndex), nil, 0o644))
			for _, suffix := range []string{logfile.Index, logfile.Log, logfile.TimeIndex, logfile.TxnIndex} {
				err = errors.Join(err, os.Rename(at(2, suffix), at(2, suffix+logfile.Swap)))
			}
			return err
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			forEachKill(t, func(h *killedHost) {
				at := func(base kafka.Offset, suffix string) string {
					return filepath.Join(h.parent, p.String(), logfile.Name(base, suffix))
				}
				h.process(func(d *Dirs) {
					l := mustCreate(t, d, p)
					for range 3 {
						h.must(l.Roll(testNow))
						appendN(t, l, 2, 1, 50, 0)
					}
					h.must(l.Flush())
					d.checkpointAll(checkpoint.RecoveryPoint)
				})
				manifests, err := filepath.Glob(filepath.Join(h.parent, p.String(), sidecar.Manifest.Name))
				for _, name := range manifests { // A rewrite first removes its segments from the manifest, and Apache Kafka has none.
					h.must(os.Remove(name))
				}
				h.must(err, c.interrupt(at))
				h.process(func(d *Dirs) {
					h.killDuring(func() error { _, err := d.Get(p); return err })
				})
				if h.seed%2 == 1 {
					h.losePower()
				}
				h.process(func(d *Dirs) {
					l := mustGet(t, d, p)
					if l.LogEnd() != 6 {
						t.Fatalf("killed after %d calls: the log ends at %d, want 6", h.calls, l.LogEnd())
					}
					if c.mayBeCorrupt {
						return
					}
					if corrupt := l.Corruptions().All(); len(corrupt) > 0 {
						t.Errorf("killed after %d calls: the log is corrupt: %+v", h.calls, corrupt)
					}
					found, err := readRecords(l)
					if _, missing := os.Stat(at(2, logfile.TxnIndex)); err != nil || len(found) != 6 || c.txnIndex && missing != nil {
						t.Errorf("killed after %d calls: read %d of 6 records (%v); transaction index: %v", h.calls, len(found), err, missing)
					}
				})
			})
		})
	}
}
