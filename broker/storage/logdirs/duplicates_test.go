package logdirs

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/deletion"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// storedCopy describes a copy of a partition that a test writes.
type storedCopy struct {
	topic   kafka.TopicID
	epoch   kafka.LeaderEpoch
	records int
}

// writeCopies writes one copy of p to each log directory while the others are absent, and returns the records by directory.
func writeCopies(t *testing.T, o Options, p kafka.TopicPartition, copies ...storedCopy) map[kafka.DirectoryID][]byte {
	t.Helper()
	written := map[kafka.DirectoryID][]byte{}
	for i, c := range copies {
		alone := o
		alone.Directories = o.Directories[i : i+1]
		d, id := mustOpenDirs(t, alone), o.Directories[i].ID
		l, err := d.Create(p, c.topic, defaultConfig(), id)
		mustSucceed(t, err)
		written[id] = appendN(t, l, c.records, 1, 10, c.epoch)
		l.SetHighWatermark(l.LogEnd())
		mustSucceed(t, d.Close(1))
	}
	return written
}

func TestOneCopyOfADuplicatedPartitionIsServedAndTheOtherIsRetained(t *testing.T) {
	other := kafka.TopicID{0xbb}
	for name, c := range map[string]struct {
		a, b           storedCopy
		assigned, want kafka.DirectoryID
	}{
		"assigned to the first":            {storedCopy{topicA, 3, 9}, storedCopy{topicA, 1, 5}, dirA, dirA},
		"assigned, although it is shorter": {storedCopy{topicA, 1, 9}, storedCopy{topicA, 1, 5}, dirB, dirB},
		"assigned, but of another topic":   {storedCopy{other, 3, 9}, storedCopy{topicA, 1, 5}, dirA, dirB},
		"unassigned, with a later epoch":   {storedCopy{topicA, 1, 9}, storedCopy{topicA, 2, 5}, kafka.DirectoryUnassigned, dirB},
		"lost, with more records":          {storedCopy{topicA, 1, 9}, storedCopy{topicA, 1, 5}, kafka.DirectoryLost, dirA},
		"unassigned, of the right topic":   {storedCopy{topicA, 1, 5}, storedCopy{other, 3, 9}, kafka.DirectoryMigrating, dirA},
	} {
		t.Run(name, func(t *testing.T) {
			o, p := dirsOptions(t, pebblevfs.NewMem(), "/a", "/b"), part("orders", 0)
			written := writeCopies(t, o, p, c.a, c.b)

			d := mustOpenDirs(t, o) // This process never learns the placement, and must change nothing.
			if _, err := d.Create(p, topicA, defaultConfig(), c.assigned); errcode.CodeOf(err) != errcode.KafkaStorageError {
				t.Fatalf("create a partition that has two copies: got %v, want KAFKA_STORAGE_ERROR", err)
			}
			mustSucceed(t, d.Close(2))

			d = mustOpenDirs(t, o)
			mustSucceed(t, d.ResolveDuplicates(func(kafka.TopicPartition) Placement { return Placement{topicA, c.assigned} }))
			for range 2 { // The result survives a restart.
				l := mustGet(t, d, p)
				if dir, _ := d.DirectoryOf(p); dir != c.want || !bytes.Equal(storagetest.ReadAll(t, l, 1<<20), written[dir]) || l.HighWatermark() != l.LogEnd() {
					t.Fatalf("got the log in %s with the end %d and the high watermark %d, want all of the log in %s", dir, l.LogEnd(), l.HighWatermark(), c.want)
				}
				strays := d.Strays.Inspect()
				if len(strays) != 1 || strays[0].Stray.Directory == c.want || strays[0].HighWatermark != strays[0].EndOffset {
					t.Fatalf("got the strays %+v, want the other copy with its high watermark", strays)
				}
				if data, err := d.Strays.Read(strays[0], 0, 1<<20); err != nil || !bytes.Equal(data, written[strays[0].Stray.Directory]) {
					t.Fatalf("the stray has lost records: %v", err)
				}
				mustSucceed(t, d.Close(3))
				d = mustOpenDirs(t, o)
			}
			mustSucceed(t, d.Close(4))
		})
	}
}

func TestOldCopyIsNotServedWhileTheAssignedDirectoryIsOffline(t *testing.T) {
	o, p := dirsOptions(t, pebblevfs.NewMem(), "/a", "/b"), part("orders", 0)
	writeCopies(t, o, p, storedCopy{topicA, 1, 5}, storedCopy{topicA, 2, 12})
	o.Directories[1].Err = errors.New("the disk has failed")
	d := mustOpenDirs(t, o)
	if _, err := d.Create(p, topicA, defaultConfig(), dirB); errcode.CodeOf(err) != errcode.KafkaStorageError {
		t.Errorf("got %v, want KAFKA_STORAGE_ERROR", err)
	}
	mustSucceed(t, d.Close(2))
}

func TestFutureLogOfADuplicatedPartitionBecomesAStray(t *testing.T) {
	o, p := dirsOptions(t, pebblevfs.NewMem(), "/a", "/b"), part("orders", 0)
	writeCopies(t, o, p, storedCopy{topicA, 1, 9}, storedCopy{topicA, 2, 12})
	alone := o
	alone.Directories = o.Directories[:1]
	d := mustOpenDirs(t, alone)
	mustSucceed(t, d.Moves.BeginRepair(p, topicA, 0), d.Close(2))

	d = mustOpenDirs(t, o)
	mustSucceed(t, d.ResolveDuplicates(func(kafka.TopicPartition) Placement { return Placement{topicA, dirB} }))
	var reasons []deletion.StrayReason
	for _, s := range d.Strays.List() {
		reasons = append(reasons, s.Stray.Reason)
	}
	slices.Sort(reasons)
	if _, moving := d.Moves.FutureIn(p); moving || !slices.Equal(reasons, []deletion.StrayReason{deletion.StrayFuture, deletion.StrayUnassigned}) {
		t.Errorf("got strays with the reasons %v and a future log (%t), want the repair copy and its log as strays", reasons, moving)
	}
	mustSucceed(t, d.Close(3))
}
