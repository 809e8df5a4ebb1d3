package logdirs

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// lossWatch is a log directory on the real file system with loss detection. Its partition has segments at offsets 0, 10,
// 20 and 30, and ends at offset 40.
type lossWatch struct {
	*Dirs
	t        *testing.T
	root     string
	losses   []storage.Loss
	vanished []kafka.TopicPartition
}

var watchedPartition = part("orders", 0)

func newWatched(t *testing.T) *lossWatch {
	w := &lossWatch{t: t, root: t.TempDir()}
	w.start()
	t.Cleanup(func() { w.stop(false) })
	l := mustCreate(t, w.Dirs, watchedPartition)
	for i := range 4 {
		w.must(l.Roll(0))
		appendN(t, l, 5, 2, 10, kafka.LeaderEpoch(i))
	}
	l.SetHighWatermark(40)
	return w
}

func (w *lossWatch) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *lossWatch) start() {
	o := dirsOptions(w.t, vfs.Default, w.root)
	o.Lost = func(_ kafka.TopicPartition, loss storage.Loss) { w.losses = append(w.losses, loss) }
	eventsOf(&o).vanished = func(p kafka.TopicPartition) { w.vanished = append(w.vanished, p) }
	w.Dirs, w.losses = mustOpenDirs(w.t, o), nil
}

// stop shuts down cleanly, or closes the files without writing anything, as a kill does.
func (w *lossWatch) stop(clean bool) {
	if clean {
		w.must(w.Close(1))
		return
	}
	for _, e := range w.listAll(nil) {
		if l := e.log.Load(); l != nil {
			w.must(l.Abandon())
		}
	}
	w.must(w.unlock())
}

func (w *lossWatch) log() *storage.Log { return mustGet(w.t, w.Dirs, watchedPartition) }

func (w *lossWatch) dir() string { return filepath.Join(w.root, watchedPartition.String()) }

func (w *lossWatch) segment(base kafka.Offset) string {
	return filepath.Join(w.dir(), fmt.Sprintf("%020d.log", base))
}

// removeSegments removes all files of the segments.
func (w *lossWatch) removeSegments(bases ...kafka.Offset) {
	for _, base := range bases {
		for _, suffix := range []string{".log", ".index", ".timeindex", ".snapshot"} {
			w.must(os.RemoveAll(filepath.Join(w.dir(), fmt.Sprintf("%020d%s", base, suffix))))
		}
	}
}

func (w *lossWatch) truncateBy(base kafka.Offset, bytes int64) {
	info, err := os.Stat(w.segment(base))
	w.must(err)
	w.must(os.Truncate(w.segment(base), info.Size()-bytes))
}

func TestMissingLastSegmentsAreALoss(t *testing.T) {
	for name, c := range map[string]struct {
		remove []kafka.Offset
		end    kafka.Offset
		intact kafka.EpochOffset
	}{
		"last": {[]kafka.Offset{30}, 30, kafka.EpochOffset{Epoch: 2, Offset: 30}},
		"all":  {[]kafka.Offset{0, 10, 20, 30}, 0, kafka.EpochOffset{Epoch: kafka.NoEpoch}},
	} {
		for _, clean := range []bool{true, false} { // After the kill, no checkpoint lists the partition.
			w := newWatched(t)
			w.stop(clean)
			w.removeSegments(c.remove...)
			w.start()
			l := w.log()
			if intact, _ := l.IntactEnd(); len(w.losses) != 1 || l.Loss() == nil || l.Loss().Suspected || l.LogEnd() != c.end || intact != c.intact {
				t.Errorf("%s, clean %t: losses %v, log end %d, intact to %v; want one loss, %d, %v", name, clean, w.losses, l.LogEnd(), intact, c.end, c.intact)
			}
		}
	}
}

// A restore puts the replica in the ISR, so an earlier unclean registration of the broker does not cover its loss.
func TestLossOfARestoredLogNeedsANewRegistration(t *testing.T) {
	w := newWatched(t)
	topic := w.log().TopicID()
	w.must(w.DeleteAndRetain(1<<40, RetainedLog{Topic: watchedPartition.Topic, TopicID: topic, Partitions: 1}))
	_, err := w.Restore(watchedPartition, topic)
	w.must(err)
	w.truncateBy(30, 1)
	if w.log(); len(w.losses) != 1 || !w.losses[0].Restored {
		t.Errorf("got the losses %+v, want one of a replica that may be in the ISR", w.losses)
	}
}

// TestShortSegmentsAfterAKill checks which evidence applies to a middle segment when no checkpoint has the log's recovery point.
func TestShortSegmentsAfterAKill(t *testing.T) {
	empty := func(w *lossWatch) { w.must(os.Truncate(w.segment(10), 0)) }
	for name, c := range map[string]struct {
		flushed        bool
		damage         func(*lossWatch)
		end, intactEnd kafka.Offset
	}{
		"an empty flushed segment is corrupt":     {flushed: true, damage: empty, end: 40, intactEnd: 10},
		"an empty unflushed segment ends the log": {damage: empty, end: 10, intactEnd: 10},
		"lost writes before a missing segment are corrupt too": {
			damage: func(w *lossWatch) { empty(w); w.removeSegments(20) }, end: 40, intactEnd: 10,
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWatched(t)
			if c.flushed {
				w.must(w.log().Flush())
			}
			w.stop(false)
			c.damage(w)
			for range 2 { // The result must survive another kill.
				w.start()
				l := w.log()
				intact := l.LogEnd()
				if first := l.Corruptions().First(); first != nil {
					intact = first.From
				}
				if len(w.losses) != 0 || l.LogEnd() != c.end || intact != c.intactEnd {
					t.Errorf("losses %v, log end %d, intact to %d; want none, %d, %d", w.losses, l.LogEnd(), intact, c.end, c.intactEnd)
				}
				w.must(l.Flush())
				w.stop(false)
			}
			w.start()
		})
	}
}

// TestAKillDoesNotHideAnEarlierPowerLoss kills a broker before it has recovered a torn log. The same damage after a completed recovery is corruption.
func TestAKillDoesNotHideAnEarlierPowerLoss(t *testing.T) {
	for recovered, end := range map[bool]kafka.Offset{false: 30, true: 40} {
		w := newWatched(t)
		w.stop(false)
		w.start()
		ctx, cancel := context.WithCancel(t.Context())
		if !recovered {
			cancel()
		}
		w.recoverAll(ctx, w.dirs[0])
		cancel()
		w.stop(false)
		storagetest.Overwrite(t, vfs.Default, w.segment(30), 0, make([]byte, 40)...)
		w.start()
		w.AssumeNoLostWrites()
		if l := w.log(); l.LogEnd() != end || (l.Corruptions().First() != nil) != recovered {
			t.Errorf("recovered %t: got log end offset %d and corruption %v", recovered, l.LogEnd(), l.Corruptions().First())
		}
	}
}

func TestAGapRemainsUntilItIsAccepted(t *testing.T) {
	w := newWatched(t)
	w.must(w.log().MarkGap(10))
	w.stop(true)
	for range 2 {
		w.start()
		if gap, ok := w.log().Gap(); !ok || gap != 10 || len(w.losses) != 1 {
			t.Fatalf("gap at %d (%t), losses %v; want a gap at 10", gap, ok, w.losses)
		}
		w.stop(true)
	}
	w.start()
	w.must(w.log().AcceptGap())
	w.stop(true)
	w.start()
	if w.log().LogEnd() != 40 || len(w.losses) != 0 {
		t.Errorf("after AcceptGap: log end %d, losses %v", w.log().LogEnd(), w.losses)
	}
}

func TestALogShorterThanItsCheckpointsIsALoss(t *testing.T) {
	batchSize := int64(len(storagetest.Records(2, 10, 0)))
	for _, bytes := range []int64{batchSize, 5, batchSize - 5} {
		for _, clean := range []bool{true, false} {
			w := newWatched(t)
			w.must(w.log().Flush())
			w.checkpointAll(checkpoint.RecoveryPoint)
			w.stop(clean)
			w.truncateBy(30, bytes)
			w.start()
			if l := w.log(); l.LogEnd() != 38 || l.Corruptions().First() != nil || len(w.losses) != 1 || !strings.Contains(w.losses[0].Reason, "offset 40") {
				t.Errorf("%d bytes, clean %t: log end %d, corruption %v, losses %v", bytes, clean, l.LogEnd(), l.Corruptions().First(), w.losses)
			}
			if points, err := checkpoint.ReadOffsets(vfs.Default, filepath.Join(w.root, checkpoint.RecoveryPoint)); points[watchedPartition] != 38 {
				t.Errorf("the recovery point was not lowered: %v, %v", points, err)
			}
		}
	}
}

func TestACorruptBatchLengthIsNotTruncated(t *testing.T) {
	w := newWatched(t)
	w.stop(true)
	data, err := os.ReadFile(w.segment(30))
	w.must(err)
	data[9] = 1
	w.must(os.WriteFile(w.segment(30), data, 0o644))
	w.start()
	if l := w.log(); l.LogEnd() != 40 || l.Corruptions().First() == nil || len(w.losses) != 0 {
		t.Errorf("log end %d, corruption %v, losses %v; want a corrupt log of full length", l.LogEnd(), l.Corruptions().First(), w.losses)
	}
}

func TestALogThatEndsBeforeItsStartOffsetOpensEmpty(t *testing.T) {
	w := newWatched(t)
	_, err := w.DeleteRecords(watchedPartition, 35)
	w.must(err)
	w.stop(true)
	w.removeSegments(30)
	w.start()
	if l := w.log(); l.LogStart() != 35 || l.LogEnd() != 35 || len(w.losses) != 1 {
		t.Errorf("offsets %d to %d, losses %v", l.LogStart(), l.LogEnd(), w.losses)
	}
}

func TestAMissingDirectoryIsExpected(t *testing.T) {
	for name, stop := range map[string]func(*lossWatch){
		"clean shutdown":           func(w *lossWatch) { w.stop(true) },
		"kill before a checkpoint": func(w *lossWatch) { w.stop(false) },
		"the journal is lost too": func(w *lossWatch) {
			w.stop(true)
			w.must(os.Remove(filepath.Join(w.root, sidecar.Journal.Name)))
		},
	} {
		w := newWatched(t)
		stop(w)
		w.must(os.RemoveAll(w.dir()))
		for range 2 { // The evidence survives a restart.
			w.start()
			if w.Expected(watchedPartition, topicA, kafka.DirectoryUnassigned) == nil {
				t.Errorf("%s: the missing directory is not a loss", name)
			}
			if points, err := checkpoint.ReadOffsets(vfs.Default, filepath.Join(w.root, checkpoint.RecoveryPoint)); err != nil || len(points) > 0 {
				t.Errorf("%s: a new log would inherit the recovery point: %v, %v", name, points, err)
			}
			w.stop(true)
		}
		w.start()
		if loss := w.Expected(part("new", 0), topicA, w.Online()[0]); loss != nil {
			t.Errorf("%s: a new partition is a loss: %v", name, loss)
		}
		if w.Expected(part("new", 0), topicA, kafka.DirectoryID{0xee}) == nil {
			t.Errorf("%s: a partition in a removed log directory is not a loss", name)
		}
	}
}

func TestCheckpointsTellWhatAMissingDirectoryHad(t *testing.T) {
	w, empty := newWatched(t), part("empty", 0)
	w.stop(true)
	w.start()
	l := mustCreate(t, w.Dirs, empty)
	appendN(t, l, 1, 1, 10, 0)
	w.must(l.TruncateFullyAndStartAt(0))
	w.stop(true)
	w.must(os.RemoveAll(w.dir()))
	w.must(os.RemoveAll(filepath.Join(w.root, empty.String())))
	w.start()
	if loss := w.Expected(watchedPartition, topicA, kafka.DirectoryUnassigned); loss.Tail == nil || loss.Tail.Committed != 40 || loss.Tail.Flushed != 40 {
		t.Errorf("the evidence of a log with 40 records is %+v", loss.Tail)
	}
	if loss := w.Expected(empty, topicA, kafka.DirectoryUnassigned); loss != nil && loss.Tail != nil {
		t.Errorf("an empty log has lost the tail %+v", loss.Tail)
	}
}

func TestAnOlderCopyIsSuspectedAfterAKill(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("inode change times are read only on Linux")
	}
	for name, restore := range map[string]func(w *lossWatch, backup string){
		"new directory": func(w *lossWatch, backup string) {
			w.must(os.RemoveAll(w.dir()))
			w.must(os.CopyFS(w.dir(), os.DirFS(backup)))
		},
		"one file in place": func(w *lossWatch, _ string) {
			w.truncateBy(30, int64(len(storagetest.Records(2, 10, 0))))
			w.must(os.Chtimes(w.segment(30), time.Time{}, time.Now().Add(-time.Second)))
		},
	} {
		w, backup := newWatched(t), t.TempDir()
		w.must(os.CopyFS(backup, os.DirFS(w.dir())))
		appendN(t, w.log(), 1, 2, 10, 3)
		w.stop(false)
		time.Sleep(20 * time.Millisecond) // File times advance in ticks of up to 10 ms.
		restore(w, backup)
		w.start()
		if w.log().LogEnd() != 40 || len(w.losses) != 1 || !w.losses[0].Suspected || w.losses[0].Tail != nil {
			t.Errorf("%s: log end %d, losses %v", name, w.log().LogEnd(), w.losses)
		}
	}
}

func TestADirectoryRemovedAtRunTimeIsReported(t *testing.T) {
	w := newWatched(t)
	w.findVanished()
	w.must(os.RemoveAll(w.dir()))
	w.checkpointAll(checkpoint.HighWatermark)
	w.dirs[0].listedAt = time.Time{} // The removal may fall into the same tick of the file system's clock.
	w.findVanished()
	err := w.DropVanished(watchedPartition)
	dropped := len(w.All()) == 0
	if len(w.vanished) != 1 || !dropped || err != nil || len(w.Online()) != 1 {
		t.Errorf("vanished %v, dropped %t, error %v, online directories %v", w.vanished, dropped, err, w.Online())
	}
}

func TestTheBrokersOwnChangesAreNoLoss(t *testing.T) {
	for name, change := range map[string]func(*lossWatch, *storage.Log){
		"nothing": func(*lossWatch, *storage.Log) {},
		"retention": func(w *lossWatch, l *storage.Log) {
			_, err := l.Deletions().DeleteRecordsTo(25)
			w.must(err)
			w.must(removeOld(l))
		},
		"truncation":      func(w *lossWatch, l *storage.Log) { w.must(l.TruncateTo(14)) },
		"full truncation": func(w *lossWatch, l *storage.Log) { w.must(l.TruncateFullyAndStartAt(100)) },
		"compaction":      func(w *lossWatch, l *storage.Log) { w.compact(l) },
		"topic re-created": func(w *lossWatch, l *storage.Log) {
			w.must(l.Flush())
			w.checkpointAll(checkpoint.RecoveryPoint)
			w.checkpointAll(checkpoint.HighWatermark)
			w.must(w.Delete(watchedPartition))
			if loss := w.Expected(watchedPartition, topicA, kafka.DirectoryUnassigned); loss != nil {
				t.Errorf("a deleted partition is a loss: %v", loss)
			}
			appendN(t, mustCreate(t, w.Dirs, watchedPartition), 1, 1, 10, 0)
		},
	} {
		for _, clean := range []bool{true, false} {
			w := newWatched(t)
			change(w, w.log())
			w.stop(clean)
			w.start()
			if w.log(); len(w.losses) != 0 {
				t.Errorf("%s, clean %t: %v", name, clean, w.losses)
			}
		}
	}
}

func TestAProgramThatIgnoresTheSegmentListRemovesIt(t *testing.T) {
	w := newWatched(t)
	w.stop(true)
	o := testOptions(t, vfs.Default, w.dir())
	w.must(mustOpen(t, o).Close())
	w.removeSegments(0) // Its retention deletes a segment.
	w.start()
	if w.log(); len(w.losses) != 0 {
		t.Error(w.losses)
	}
}

// compact merges the inactive segments. Their records have no keys, so none remains.
func (w *lossWatch) compact(l *storage.Log) {
	config := l.Config()
	config.Compact = true
	l.SetConfig(config)
	r, err := l.DirtyRange(kafka.NoOffset, testNow+1000)
	w.must(err)
	_, _, err = l.Compact(w.t.Context(), r, storage.CleanerOptions{KeyMemory: 1 << 20}, func(context.Context, int) error { return nil }, testNow+1000)
	w.must(err)
	if l.SegmentCount() == 4 {
		w.t.Fatal("compaction merged no segments")
	}
}
