package logdirs

import (
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// fullFor returns a disk on which one kind of operation on paths with a suffix fails with ENOSPC while full is set.
func fullFor(mem vfs.FS, kind errorfs.OpKind, suffix string) (_ vfs.FS, full *atomic.Bool) {
	full = new(atomic.Bool)
	return errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if full.Load() && op.Kind == kind && strings.HasSuffix(op.Path, suffix) {
			return syscall.ENOSPC
		}
		return nil
	})), full
}

// dirWithSuffix returns the path of the only directory in /a that has a suffix.
func dirWithSuffix(t *testing.T, fsys vfs.FS, suffix string) (path string) {
	t.Helper()
	names := storagetest.ListAll(t, fsys, "/a")
	if storagetest.CountSuffix(names, suffix) != 1 {
		t.Fatalf("want one %s directory, got %v", suffix, names)
	}
	for _, name := range names {
		if strings.HasSuffix(name, suffix) {
			path = "/a/" + name
		}
	}
	return path
}

func TestFailedRenameIsRetried(t *testing.T) {
	p, old, next := part("t", 0), signedTopic(1), signedTopic(2)
	for name, c := range map[string]struct {
		remove func(*Dirs) error
		suffix string
	}{
		"delete": {func(d *Dirs) error { return d.Delete(p) }, "-delete"},
		"stray":  {func(d *Dirs) error { return d.Stray(p) }, "-stray"},
		"retain": {func(d *Dirs) error {
			return d.DeleteAndRetain(1000, RetainedLog{Topic: "t", TopicID: old, Partitions: 1})
		}, "-delete"},
	} {
		t.Run(name, func(t *testing.T) {
			mem := pebblevfs.NewCrashableMem()
			fsys, full := fullFor(mem, errorfs.OpRename, "t-0")
			o := dirsOptions(t, fsys, "/a", "/b")
			d := mustOpenDirs(t, o)
			appendSigned(t, d, p, old)
			if full.Store(true); c.remove(d) == nil || d.retryRemovals() == nil {
				t.Fatal("the rename has not failed")
			}
			l, err := d.Create(p, next, defaultConfig(), d.dirs[1].ID)
			if mustSucceed(t, err); l.CreateDir() == nil || len(d.Online()) != 2 {
				t.Fatalf("the new log must wait for the rename, in online log directories: %v", d.StartupStates())
			}
			if _, err := d.reopen(d.partitions[p], l); !vfs.Exhausted(err) {
				t.Fatalf("reopening the new log before the rename: got %v, want ENOSPC", err)
			}
			appendSigned(t, d, part("other", 0), signedTopic(3)) // This commits all queued topic IDs.
			image := mem.CrashClone(pebblevfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))})
			mustSucceed(t, checkpoint.CheckTopicID(image, "/a/t-0", old), image.Remove("/a/t-0/"+checkpoint.PartitionMetadata))
			if id, _, err := TopicIDsIn(image, "/a").Of(p); id != old {
				t.Errorf("after a power loss, the old records have topic ID %s (%v)", id, err)
			}

			full.Store(false)
			mustSucceed(t, d.retryRemovals())
			_, err = d.reopen(d.partitions[p], l)
			mustSucceed(t, err)
			appendSigned(t, d, p, next)
			if n := len(d.Retained.List()); (n == 1) != (name == "retain") {
				t.Errorf("%d logs are retained", n)
			}
			mustSucceed(t, d.Close(1))
			for path, id := range map[string]kafka.TopicID{"/a/t-0": next, dirWithSuffix(t, mem, c.suffix): old} {
				if mustSucceed(t, checkpoint.CheckTopicID(mem, path, id)); signatureIn(mem, path) != id.String() {
					t.Errorf("%s has the records of another topic", path)
				}
			}
		})
	}
}

func TestStrayKeepsItsTopicIDOnAFullDisk(t *testing.T) {
	mem := pebblevfs.NewMem()
	fsys, full := fullFor(mem, errorfs.OpFileWrite, checkpoint.PartitionMetadata)
	o, p := dirsOptions(t, fsys, "/a"), part("t", 0)
	d := mustOpenDirs(t, o)
	appendSigned(t, d, p, topicA)
	mustSucceed(t, d.unlock(), mem.Remove("/a/t-0/"+checkpoint.PartitionMetadata))
	full.Store(true)
	if d = mustOpenDirs(t, o); d.Stray(p) == nil || d.Close(1) == nil {
		t.Error("the failure is not reported")
	}
	if d = mustOpenDirs(t, o); d.Stray(p) == nil || d.dirs[0].clean {
		t.Error("the shutdown has discarded the topic ID")
	}
	full.Store(false)
	mustSucceed(t, d.Close(1))
	mustSucceed(t, checkpoint.CheckTopicID(mem, dirWithSuffix(t, mem, "-stray"), topicA))
}

func TestNewLogDoesNotAdoptRecords(t *testing.T) {
	mem := pebblevfs.NewMem()
	d := mustOpenDirs(t, dirsOptions(t, mem, "/a"))
	l := appendSigned(t, d, part("t", 0), signedTopic(1))
	mustSucceed(t, l.Close(), mem.Rename("/a/t-0", "/a/t-1"))
	if mustCreate(t, d, part("t", 1)).CreateDir() == nil {
		t.Error("the log has adopted the directory")
	}
	mustSucceed(t, checkpoint.CheckTopicID(mem, "/a/t-1", signedTopic(1)))
}
