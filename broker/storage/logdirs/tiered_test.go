package logdirs

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/config"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/internal/vfs"
	"kvorum/internal/vfs/vfstest"
)

// remoteConfig returns the config of a topic without retention limits that sets remote.storage.enable.
func remoteConfig(enable string) storage.LogConfig {
	layers := config.Layers{Static: map[string]string{"remote.log.storage.system.enable": "true"}}
	return storage.NewLogConfig(layers, map[string]string{"remote.storage.enable": enable, "retention.ms": "-1"})
}

func tieredOptions(t *testing.T, fsys vfs.FS, paths ...string) Options {
	o := dirsOptions(t, fsys, paths...)
	o.Config = func(string) storage.LogConfig { return remoteConfig("true") }
	o.Lost = func(p kafka.TopicPartition, loss storage.Loss) { t.Errorf("%s reported a loss: %+v", p, loss) }
	return o
}

// createCopied creates a log in the first directory with segments at 0, 4 and 8, of which the first two are copied. Offset 0 belongs to producer 7.
func createCopied(t *testing.T, d *Dirs, p kafka.TopicPartition) *storage.Log {
	t.Helper()
	l, err := d.Create(p, topicA, remoteConfig("true"), dirA)
	mustSucceed(t, err)
	appendSequence(t, l, 0)
	appendN(t, l, 3, 1, 3000, 0)
	for epoch := range kafka.LeaderEpoch(2) {
		mustSucceed(t, l.Roll(testNow))
		appendN(t, l, 4, 1, 3000, epoch+1)
	}
	l.SetHighWatermark(12)
	l.Tiering().SetCopiedEnd(8, 1)
	mustSucceed(t, l.Flush())
	return l
}

// createTail is like createCopied, but deletes the first segment.
func createTail(t *testing.T, d *Dirs, p kafka.TopicPartition) *storage.Log {
	t.Helper()
	l := createCopied(t, d, p)
	l.Tiering().Evict(4)
	_, err := l.Tiering().DeleteVerified(kafka.EpochOffset{Epoch: 0, Offset: 4}, testNow, true)
	mustSucceed(t, err)
	return l
}

// wantTail verifies that a log of createTail still knows its remote records.
func wantTail(t *testing.T, l *storage.Log) {
	t.Helper()
	if l.LogStart() != 0 || l.LogEnd() != 12 || l.Epochs().At(0) != 0 || len(l.Producers().All()) != 1 {
		t.Fatalf("got offsets %d to %d, first epoch %d and producers %+v", l.LogStart(), l.LogEnd(), l.Epochs().At(0), l.Producers().All())
	}
}

// TestTieredLogStartIsCheckpointed checks the entry that Apache Kafka needs, also for a log that the last process did not open.
func TestTieredLogStartIsCheckpointed(t *testing.T) {
	mem := pebblevfs.NewMem()
	o, p := tieredOptions(t, mem, "/a"), part("t", 0)
	d := mustOpenDirs(t, o)
	createTail(t, d, p)
	for range 2 {
		mustSucceed(t, d.Close(1))
		offsets, err := checkpoint.ReadOffsets(mem, "/a/"+checkpoint.LogStart)
		if start, ok := offsets[p]; err != nil || !ok || start != 0 {
			t.Fatalf("got checkpoint %v, %v", offsets, err)
		}
		d = mustOpenDirs(t, o)
	}
	wantTail(t, mustGet(t, d, p))
	mustSucceed(t, d.Close(1))
}

func TestMoveRetainsTieredLogStart(t *testing.T) {
	disk := vfstest.NewCrashing(pebblevfs.NewCrashableMem())
	o, p := tieredOptions(t, disk, "/a", "/b"), part("t", 0)
	d := mustOpenDirs(t, o)
	createTail(t, d, p)
	disk.Images = nil
	mustSucceed(t, d.Moves.Begin(p, dirB))
	fill(t, d, p)
	moved, err := d.Moves.Finish(p)
	mustSucceed(t, err)
	wantTail(t, moved)
	if moved.LocalStart() != 4 || moved.Tiering().CopiedEnd() != 8 {
		t.Errorf("got local start %d and copied end %d, want 4 and 8", moved.LocalStart(), moved.Tiering().CopiedEnd())
	}
	disk.TakeImages("after the move")
	for _, image := range disk.Images {
		o.FS = image
		recovered := mustOpenDirs(t, o)
		l, err := recovered.Get(p)
		if err != nil { // The crash happened between the two renames.
			l, err = recovered.Moves.Future(p)
		}
		mustSucceed(t, err)
		wantTail(t, l)
		mustSucceed(t, recovered.Close(1))
	}
	mustSucceed(t, d.Close(1))
}

func TestRestoreRetainsTieredLogStart(t *testing.T) {
	o, p := tieredOptions(t, pebblevfs.NewMem(), "/a"), part("t", 0)
	o.Config = func(string) storage.LogConfig { return defaultConfig() } // This is the config of a topic that does not exist.
	d := mustOpenDirs(t, o)
	createTail(t, d, p).SetConfig(defaultConfig())
	mustSucceed(t, d.DeleteAndRetain(1<<40, RetainedLog{Topic: "t", TopicID: topicA, Partitions: 1}), d.Close(1))
	d = mustOpenDirs(t, o)
	if restored, err := d.Restore(p, topicA); !restored || err != nil {
		t.Fatal(restored, err)
	}
	d.Retention.apply(t.Context())
	wantTail(t, mustGet(t, d, p))
	mustSucceed(t, d.Close(1))
}

// TestLogOpenedUnderOldImage opens a log while the metadata specifies that tiered storage is disabled. Only the up-to-date config may decide.
func TestLogOpenedUnderOldImage(t *testing.T) {
	for latest, want := range map[string]bool{"true": false, "false": true} {
		synctest.Test(t, func(t *testing.T) {
			o, p := tieredOptions(t, pebblevfs.NewMem(), "/a"), part("t", 0)
			d := mustOpenDirs(t, o)
			createTail(t, d, p)
			mustSucceed(t, d.Close(1))
			var current atomic.Bool
			metadataOf(&o).current = current.Load
			o.Config = func(string) storage.LogConfig {
				if current.Load() {
					return remoteConfig(latest)
				}
				return remoteConfig("false")
			}
			d = mustOpenDirs(t, o)
			stop := runDirs(d)
			l := mustGet(t, d, p)
			l.ConfirmTopic()
			time.Sleep(time.Minute)
			if wantTail(t, l); l.Tiering().State().LacksPrefix() {
				t.Error("the old image decided that the log is not tiered")
			}
			current.Store(true)
			time.Sleep(2 * o.Times.Probe)
			if l.Tiering().State().LacksPrefix() != want || !d.MayNeedRepair() {
				t.Errorf("remote.storage.enable=%s: got LacksPrefix %t and MayNeedRepair %t", latest, l.Tiering().State().LacksPrefix(), d.MayNeedRepair())
			}
			stop()
			mustSucceed(t, d.Close(1))
		})
	}
}

// TestUntieredTopicIsReported checks the problem of a replica that missed the disabling of tiered storage, and both remedies.
func TestUntieredTopicIsReported(t *testing.T) {
	for enable, wantStart := range map[string]kafka.Offset{"true": 0, "false": 4} {
		o, p := tieredOptions(t, pebblevfs.NewMem(), "/a", "/b"), part("t", 0)
		d := mustOpenDirs(t, o)
		createTail(t, d, p)
		mustSucceed(t, d.Close(1))
		o.Config = func(string) storage.LogConfig { return defaultConfig() }
		d = mustOpenDirs(t, o)
		if mustGet(t, d, p); len(d.TieringProblems()) > 0 {
			t.Error("a log whose topic may not exist is reported")
		}
		_, err := d.Create(p, topicA, defaultConfig(), dirA)
		mustSucceed(t, err, d.Moves.Begin(p, dirB))
		fill(t, d, p)
		l, err := d.Moves.Finish(p)
		mustSucceed(t, err)
		if got := d.TieringProblems(); len(got) != 1 || got[0].Kind != problem.RemoteTopicNotTiered {
			t.Errorf("got problems %+v", got)
		}
		if l.SetConfig(remoteConfig(enable)); wantStart > 0 {
			if got := d.TieringProblems(); len(got) != 1 || got[0].Kind != problem.RemoteReplicaIncomplete {
				t.Errorf("got problems %+v before the log start offset was raised", got)
			}
			mustSucceed(t, l.Deletions().AdvanceDurably(wantStart))
		}
		if got := d.TieringProblems(); len(got) > 0 || l.LogStart() != wantStart {
			t.Errorf("remote.storage.enable=%s: got log start offset %d and problems %+v", enable, l.LogStart(), got)
		}
		mustSucceed(t, d.Close(1))
	}
}

func TestFullDiskEvictsCopiedSegments(t *testing.T) {
	mem := pebblevfs.NewMem()
	o := tieredOptions(t, mem, "/a")
	var space gauge
	space.free.Store(1 << 30)
	disk := space.watch(t, "/a", diskspace.Limits{MinFree: 16 << 20})
	o.Disks = map[string]*diskspace.Disk{"/a": disk}
	d := mustOpenDirs(t, o)
	l := createCopied(t, d, part("t", 0))
	for _, c := range []struct {
		free       int64
		localStart kafka.Offset
	}{{1 << 30, 0}, {diskspace.ReclaimLevel*disk.Status().NeedFree - 1, 4}, {1 << 20, 8}} {
		space.free.Store(c.free)
		disk.Refresh()
		before := l.LocalStart()
		if d.reclaim(); l.LocalStart() != before {
			t.Fatal("a segment was deleted before its copy was verified")
		}
		d.Retention.DeleteVerified(part("t", 0), l, kafka.EpochOffset{Epoch: 1, Offset: 8})
		wantTail(t, l)
		if files := storagetest.CountSuffix(storagetest.ListAll(t, mem, l.Dir()), ".log.deleted"); l.LocalStart() != c.localStart || files > 0 {
			t.Fatalf("%d bytes free: got local start %d and %d undeleted files, want %d and none", c.free, l.LocalStart(), files, c.localStart)
		}
	}
	mustSucceed(t, d.Close(1))
}
