package logdirs

import (
	"errors"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/journal"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// settlers are the ways to prepare a crashed log directory for another program.
var settlers = map[string]func(*testing.T, Options){
	"replay": func(t *testing.T, o Options) {
		_, err := PersistTopicIDs(o.FS, o.Directories[0].Path, false)
		mustSucceed(t, err)
	},
	"shutdown before recovery": func(t *testing.T, o Options) { mustSucceed(t, mustOpenDirs(t, o).Close(1)) },
	"shutdown after recovery": func(t *testing.T, o Options) {
		d := mustOpenDirs(t, o)
		d.recoverAll(t.Context(), d.dirs[0])
		mustSucceed(t, d.Close(1))
	},
}

func TestNoEmptyPartitionMetadataRemains(t *testing.T) {
	for name, settle := range settlers {
		t.Run(name, func(t *testing.T) {
			mem := pebblevfs.NewCrashableMem()
			o := dirsOptions(t, mem, "/a")
			d := mustOpenDirs(t, o)
			appendSigned(t, d, part("t", 0), topicA)
			appendSigned(t, d, part("t", 1), topicA)
			mustSucceed(t, d.DeleteAndRetain(3_600_000, RetainedLog{Topic: "t", TopicID: topicA, Partitions: 1}), d.unlock())
			known := []string{"/a/t-1", dirWithSuffix(t, mem, "-delete")}
			var unknown []string
			for _, kind := range []dirKind{current, deleting, future, stray} {
				unknown = append(unknown, "/a/"+dirName(part("u", int(kind)), kind, kafka.UUID{}))
			}
			for _, path := range append(unknown, known...) {
				mustSucceed(t, mem.MkdirAll(path, 0o755))
				overwriteFile(t, mem, path+"/"+checkpoint.PartitionMetadata, "")
				mustSucceed(t, vfs.SyncDir(mem, path))
			}
			settle(t, o)
			image := mem.CrashClone(pebblevfs.CrashCloneCfg{})
			for _, path := range known {
				mustSucceed(t, checkpoint.CheckTopicID(image, path, topicA))
			}
			for _, path := range unknown {
				if _, err := image.Stat(path + "/" + checkpoint.PartitionMetadata); !errors.Is(err, os.ErrNotExist) {
					t.Errorf("%s still has an empty file (%v)", path, err)
				}
			}
		})
	}
}

// TestASettledTopicIDIsNoLoss uses the operating system's files, like TestARestoredTopicIDIsNoLoss.
func TestASettledTopicIDIsNoLoss(t *testing.T) {
	p := part("t", 0)
	run := func(name string, lost bool, settle func(*testing.T, Options)) {
		t.Run(name, func(t *testing.T) {
			o := dirsOptions(t, vfs.Default, t.TempDir())
			losses := 0
			o.Lost = func(kafka.TopicPartition, storage.Loss) { losses++ }
			d := mustOpenDirs(t, o)
			l := appendSigned(t, d, p, topicA)
			d.dirs[0].inventory.update(p, journal.Log{Topic: topicA, ChangedNs: 1})
			mustSucceed(t, d.dirs[0].journal.Save(), l.Abandon(), d.unlock())
			if lost {
				mustSucceed(t, os.Truncate(l.Dir()+"/"+checkpoint.PartitionMetadata, 0))
			}
			settle(t, o)
			d = mustOpenDirs(t, o)
			if mustGet(t, d, p); (losses == 0) != lost {
				t.Errorf("%d losses were reported", losses)
			}
			mustSucceed(t, d.Close(1))
		})
	}
	for name, settle := range settlers {
		run(name, true, settle)
		run(name+" of a replaced log", false, settle)
	}
	run("kill after the write", true, func(t *testing.T, o Options) {
		d := mustOpenDirs(t, o)
		mustSucceed(t, d.dirs[0].inventory.rewriteTopicID(d.All()[0].Path, topicA, false), d.unlock())
	})
}

// TestFlushedRecordsNeedNoInventory verifies that a program that ignores the inventory finds the topic ID of every log that has flushed a record.
func TestFlushedRecordsNeedNoInventory(t *testing.T) {
	p := part("t", 0)
	commit := func(flushMessages int64, appends int) func(*testing.T, *Dirs, *storage.Log) {
		return func(t *testing.T, d *Dirs, l *storage.Log) {
			c := l.Config()
			c.FlushMessages = flushMessages
			l.SetConfig(c)
			for range appends {
				appendN(t, l, 1, 1, 10, 0)
				mustSucceed(t, l.CompleteFlush())
			}
			if flushMessages == 1 && appends > 1 && d.WALStats()["/a"].Commits == 0 {
				t.Error("the write-ahead log was not used")
			}
		}
	}
	for name, flush := range map[string]func(*testing.T, *Dirs, *storage.Log){
		"flush.messages=1": commit(1, 1),
		"write-ahead log":  commit(1, 3),
		"flush.messages=2": commit(2, 2),
		"flush.ms": func(t *testing.T, d *Dirs, l *storage.Log) {
			c := l.Config()
			c.FlushMs = 0
			l.SetConfig(c)
			appendN(t, l, 1, 1, 10, 0)
			d.flushOld(t.Context())
		},
		"Flush, as before a new replica joins the ISR": func(t *testing.T, _ *Dirs, l *storage.Log) {
			appendN(t, l, 1, 1, 10, 0)
			mustSucceed(t, l.Flush())
		},
	} {
		for _, history := range []string{"new", "killed", "empty at a clean shutdown"} {
			t.Run(name+"/"+history, func(t *testing.T) {
				mem := pebblevfs.NewCrashableMem()
				o := dirsOptions(t, mem, "/a")
				d := mustOpenDirs(t, o)
				switch l := mustCreate(t, d, p); history {
				case "killed":
					appendN(t, l, 1, 1, 10, 0)
					mustSucceed(t, d.unlock())
					d = mustOpenDirs(t, o)
				case "empty at a clean shutdown":
					mustSucceed(t, d.Close(1))
					d = mustOpenDirs(t, o)
				}
				flush(t, d, mustGet(t, d, p))
				mustSucceed(t, checkpoint.CheckTopicID(mem.CrashClone(pebblevfs.CrashCloneCfg{}), "/a/t-0", topicA))
			})
		}
	}
}

// A shutdown during recovery finds every log that was never flushed unopened, and each of them needs two fsyncs.
func TestShutdownSyncsTopicIDsConcurrently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, release := pebblevfs.NewMem(), make(chan struct{})
		d := mustOpenDirs(t, dirsOptions(t, mem, "/a"))
		for _, topic := range []string{"t", "u", "v"} {
			appendSigned(t, d, part(topic, 0), topicA)
		}
		mustSucceed(t, d.unlock())
		var syncing atomic.Int32
		d = mustOpenDirs(t, dirsOptions(t, errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if (op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData) && strings.HasSuffix(op.Path, checkpoint.PartitionMetadata) {
				syncing.Add(1)
				<-release
			}
			return nil
		})), "/a"))
		closed := make(chan error)
		go func() { closed <- d.Close(1) }()
		if synctest.Wait(); syncing.Load() != 3 {
			t.Errorf("%d fsyncs are in progress, want 3", syncing.Load())
		}
		close(release)
		mustSucceed(t, <-closed)
	})
}
