package logdirs

import (
	"bytes"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs/vfstest"
)

// TestRetainedLogsSurviveACrash simulates a kill and a power loss at every rename and removal while a log is deleted and restored. After a kill, the
// log must exist or be restorable. After a power loss, the same holds once the log has been synced.
func TestRetainedLogsSurviveACrash(t *testing.T) {
	mem := pebblevfs.NewCrashableMem()
	disk := vfstest.NewCrashing(mem)
	o := dirsOptions(t, disk, "/a")
	d := mustOpenDirs(t, o)
	p := part("t", 0)
	written := appendN(t, mustCreate(t, d, p), 5, 2, 50, 0)
	if err := mustGet(t, d, p).Flush(); err != nil {
		t.Fatal(err)
	}
	disk.Images, disk.At = nil, nil
	if err := d.DeleteAndRetain(1<<40, RetainedLog{Topic: "t", TopicID: topicA, Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	d.Retained.maintain()
	disk.TakeImages("synced")
	safe := len(disk.Images) - 3
	if was, err := d.Restore(p, topicA); !was || err != nil {
		t.Fatal(was, err)
	}
	disk.TakeImages("restored")
	if safe < 6 || len(disk.Images) < safe+9 {
		t.Fatal("too few images", safe, len(disk.Images))
	}
	for i, image := range disk.Images {
		crashed, at := o, disk.At[i]
		crashed.FS = image
		again := mustOpenDirs(t, crashed)
		_, exists := again.DirectoryOf(p)
		if killed := i%3 == 2; (killed || i >= safe) && !exists && len(again.Retained.List()) == 0 {
			t.Errorf("%s: the log is lost", at)
		}
		if !exists {
			if exists, _ = again.Restore(p, topicA); !exists {
				continue
			}
		}
		if got := storagetest.ReadAll(t, mustGet(t, again, p), 1<<20); !bytes.Equal(got, written) {
			t.Errorf("%s: got %d bytes, want %d", at, len(got), len(written))
		}
		if err := again.Close(1); err != nil {
			t.Errorf("%s: %v", at, err)
		}
	}
}

// TestUnopenedRestoredLogs checks that a restored log that was never opened does not make the next shutdown unclean, whether or not it had been
// synced.
func TestUnopenedRestoredLogs(t *testing.T) {
	for _, synced := range []bool{true, false} {
		mem := pebblevfs.NewMem()
		o := dirsOptions(t, mem, "/a")
		d := mustOpenDirs(t, o)
		written := appendN(t, mustCreate(t, d, part("t", 0)), 5, 2, 50, 0)
		if err := d.DeleteAndRetain(1<<40, RetainedLog{Topic: "t", TopicID: topicA, Partitions: 1}); err != nil {
			t.Fatal(err)
		}
		if synced {
			d.Retained.maintain()
		}
		if was, err := d.Restore(part("t", 0), topicA); !was || err != nil {
			t.Fatal(was, err)
		}
		if err := d.Close(7); err != nil {
			t.Fatal(err)
		}
		d = mustOpenDirs(t, o)
		if got := cleanEpoch(d); got != 7 {
			t.Errorf("synced %t: shutdown was not clean: got epoch %d, want 7", synced, got)
		}
		if got := storagetest.ReadAll(t, mustGet(t, d, part("t", 0)), 1<<20); !bytes.Equal(got, written) {
			t.Errorf("synced %t: got %d bytes, want %d", synced, len(got), len(written))
		}
		if err := d.Close(8); err != nil {
			t.Fatal(err)
		}
	}
}

func TestDeletedTopicsArePurgedOnlyForSpaceThatIsNeeded(t *testing.T) {
	const evictable = 200
	for name, c := range map[string]struct {
		s       diskspace.Status
		percent int
		want    int64
	}{
		"above the configured percentage":    {diskspace.Status{Free: 300}, 20, 0},
		"below the configured percentage":    {diskspace.Status{Free: 150}, 20, 50},
		"nearly full, with enough space":     {diskspace.Status{Free: 40, NeedFree: 20}, 0, 0},
		"producers will soon be rejected":    {diskspace.Status{Free: 35, NeedFree: 20}, 0, 5},
		"the free space is reserved":         {diskspace.Status{Free: 100, Reserved: 80, NeedFree: 20}, 0, 20},
		"a compaction will return the space": {diskspace.Status{Free: 35, Reserved: 10, Borrowed: 15, NeedFree: 20}, 0, 0},
		"a purge makes a rebuild fit":        {diskspace.Status{Free: 100, NeedFree: 20, Wanted: 280}, 0, 200},
		"the rebuild does not fit anyway":    {diskspace.Status{Free: 100, NeedFree: 20, Wanted: 281}, 0, 0},
		"producers are rejected":             {diskspace.Status{Free: 10, State: diskspace.Low, NeedFree: 60}, 0, 110},
		"producers are rejected on inodes":   {diskspace.Status{Free: 500, State: diskspace.Low, NeedFree: 60}, 0, 1},
	} {
		c.s.Total = 1000
		if got := max(retainedShortfall(c.s, c.percent, evictable), 0); got != c.want {
			t.Errorf("%s: got a shortfall of %d bytes, want %d", name, got, c.want)
		}
	}
}

// TestPurgedBeforeTheDeletion checks that a topic that is purged before this broker learns of its deletion is not retained.
func TestPurgedBeforeTheDeletion(t *testing.T) {
	d := mustOpenDirs(t, dirsOptions(t, pebblevfs.NewMem(), "/a"))
	for i := range 2 {
		appendN(t, mustCreate(t, d, part("t", i)), 1, 1, 50, 0)
	}
	d.Retained.Purge(PurgedTopic{TopicID: topicA, MetadataOffset: 10})
	if err := d.DeleteAndRetain(1<<40, RetainedLog{Topic: "t", TopicID: topicA, Partitions: 2, MetadataOffset: 10},
		RetainedLog{Topic: "t", TopicID: topicA, Partition: 1, Partitions: 2, MetadataOffset: 10}); err != nil {
		t.Fatal(err)
	}
	if kept := d.Retained.List(); len(kept) != 0 {
		t.Errorf("got retained logs %+v, want none", kept)
	}
	if _, exists := d.DirectoryOf(kafka.TopicPartition{Topic: "t"}); exists {
		t.Error("partition still exists")
	}
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
}
