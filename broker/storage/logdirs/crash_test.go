package logdirs

import (
	"bytes"
	"errors"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/vfs/vfstest"
)

// TestDirsSurviveACrash simulates a power loss at every rename and removal while logs are created, written, deleted and marked as strays. After
// recovery, no flushed log may lose records or its topic ID, and no deleted log may reappear.
func TestDirsSurviveACrash(t *testing.T) {
	mem := pebblevfs.NewCrashableMem()
	disk := vfstest.NewCrashing(mem)
	o := dirsOptions(t, disk, "/a")
	d := mustOpenDirs(t, o)
	flushed := appendN(t, mustCreate(t, d, part("kept", 0)), 5, 2, 50, 0)
	if err := mustGet(t, d, part("kept", 0)).Flush(); err != nil {
		t.Fatal(err)
	}
	disk.Images, disk.At = nil, nil
	if err := mustCreate(t, d, part("made", 0)).CreateDir(); err != nil {
		t.Fatal(err)
	}
	appendN(t, mustGet(t, d, part("made", 0)), 1, 1, 50, 0)
	if err := mustGet(t, d, part("made", 0)).Flush(); err != nil {
		t.Fatal(err)
	}
	created := len(disk.Images)
	appendN(t, mustCreate(t, d, part("gone", 0)), 1, 1, 50, 0)
	if err := d.Delete(part("gone", 0)); err != nil {
		t.Fatal(err)
	}
	gone := len(disk.Images)
	appendN(t, mustCreate(t, d, part("aside", 0)), 1, 1, 50, 0)
	if err := d.Stray(part("aside", 0)); err != nil {
		t.Fatal(err)
	}
	if err := mustGet(t, d, part("kept", 0)).TruncateTo(4); err != nil {
		t.Fatal(err)
	}
	d.checkpointAll("recovery-point-offset-checkpoint")
	disk.TakeImages("the end")
	truncated := len(disk.Images) - 3 // The last three images follow the truncation.
	if created < 3 || gone <= created || truncated <= gone {
		t.Fatal("too few images", created, gone, truncated)
	}
	for i, image := range disk.Images {
		crashed := o
		crashed.FS = image
		again, err := Open(crashed)
		if err != nil {
			t.Fatalf("%s: %v", disk.At[i], err)
		}
		checkImage(t, again, flushed, disk.At[i], i >= created, i >= gone, i >= truncated)
		if err := again.Close(1); err != nil {
			t.Fatalf("%s: %v", disk.At[i], err)
		}
	}
	if err := d.Close(1); err != nil {
		t.Fatal(err)
	}
}

func checkImage(t *testing.T, d *Dirs, flushed []byte, at string, created, gone, truncated bool) {
	t.Helper()
	l := mustGet(t, d, part("kept", 0))
	got := storagetest.ReadAll(t, l, 1<<20)
	if !bytes.HasPrefix(flushed, got) || !truncated && l.LogEnd() < 4 {
		t.Fatalf("%s: got %d of %d flushed bytes, log end offset %d", at, len(got), len(flushed), l.LogEnd())
	}
	if l.TopicID() != topicA {
		t.Fatalf("%s: wrong topic ID %v", at, l.TopicID())
	}
	for _, s := range d.All() {
		if id, err := d.TopicIDOf(s); err != nil || s.Partition == part("made", 0) && created && id != topicA {
			t.Fatalf("%s: %s has topic ID %v, %v", at, s.Partition, id, err)
		}
	}
	if _, err := d.Get(part("made", 0)); created && err != nil {
		t.Fatalf("%s: created log is missing: %v", at, err)
	}
	if _, err := d.Get(part("gone", 0)); gone && !errors.Is(err, ErrNoLog) {
		t.Fatalf("%s: deleted log: got %v, want ErrNoLog", at, err)
	}
}
