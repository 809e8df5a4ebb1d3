package replica

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/internal/loop"
	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// disk is a disk whose free space the test controls. MinFree is 64 MiB.
type disk struct {
	*diskspace.Disk
	free atomic.Int64
}

const low, full, enough = 50 << 20, 15 << 20, 1 << 30

func newDisk(t *testing.T) *disk {
	d := &disk{}
	d.free.Store(enough)
	var err error
	d.Disk, err = diskspace.Open("/logs", diskspace.Options{
		Limits: diskspace.Limits{MinFree: 64 << 20}, Logger: slog.New(slog.DiscardHandler),
		Measure: func(string) (diskspace.Usage, error) {
			return diskspace.Usage{Free: d.free.Load(), Total: 64 << 30}, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func (d *disk) set(free int64) {
	d.free.Store(free)
	d.Refresh()
}

// TestRecordsAreRejectedBeforeDiskIsFull checks that records from clients are rejected first and records from coordinators last. Reads and deletions
// keep working, and everything resumes when space is freed.
func TestRecordsAreRejectedBeforeDiskIsFull(t *testing.T) {
	d := newDisk(t)
	w := newDiskMonitoredWorld(t, map[string]*diskspace.Disk{"/logs": d.Disk})
	w.createLocalTopic("a", 1)
	w.mustProduce("a", 3)
	coordinate := func() error {
		o := AppendOptions{Acks: acksAll, LeaderEpoch: kafka.NoEpoch, AppendOptions: storage.AppendOptions{Origin: producer.Coordinator}}
		_, err := w.led("a").Append(someRecords(1), o)
		return err
	}
	for _, c := range []struct {
		free                 int64
		client, coordinators errcode.Code
	}{
		{low, errcode.KafkaStorageError, errcode.None},
		{full, errcode.KafkaStorageError, errcode.None},
		{0, errcode.KafkaStorageError, errcode.NotEnoughReplicas},
		{enough, errcode.None, errcode.None},
	} {
		d.set(c.free)
		for _, acks := range []int16{acksAll, 0, 1} {
			wantCode(t, w.produce(ProduceOptions{Acks: acks}, "a", 1).Err, c.client)
		}
		wantCode(t, coordinate(), c.coordinators)
		if r := w.fetch(consume(0), from("a", 0, 0))[0]; r.Err != nil || count(t, r.Records) < 3 {
			t.Fatalf("fetch with %d bytes free returned %v", c.free, r.Err)
		}
		if err := w.led("a").Log().Err(); err != nil {
			t.Fatalf("with %d bytes free the log is offline: %v", c.free, err)
		}
	}
	d.set(full)
	gone := w.ps.DeleteRecords(t.Context(), testTimeout, []DeleteRecordsPartition{{TopicPartition: tp("a", 0), Offset: 2}}, nil)[0]
	if gone.Err != nil || gone.LowWatermark != 2 {
		t.Fatalf("deleted up to %d, %v", gone.LowWatermark, gone.Err)
	}
	w.createLocalTopic("b", 1)
	wantCode(t, w.produce(ProduceOptions{Acks: 1}, "b", 1).Err, errcode.KafkaStorageError)
}

// TestAFollowerOnAFullDisk checks that the follower accepts the high watermark and the log start offset from its leader, but no records. It signals
// this by requesting zero bytes, and resumes at its old position as soon as there is disk space.
func TestAFollowerOnAFullDisk(t *testing.T) {
	d := newDisk(t)
	w := newDiskMonitoredWorld(t, map[string]*diskspace.Disk{"/logs": d.Disk})
	s := w.follows(t)
	w.publish(topic("a"), partition("a", 0, other, self))
	records := func(offset kafka.Offset, start int64) func(p *kmsg.FetchResponseTopicPartition) {
		return func(p *kmsg.FetchResponseTopicPartition) {
			p.HighWatermark, p.LogStartOffset, p.RecordBatches = int64(offset)+3, start, batchAt(offset, 0, 3)
		}
	}
	wantFetch := func(offset int64, maxBytes int32) {
		t.Helper()
		if _, p := s.nextFetch(); p.FetchOffset != offset || p.PartitionMaxBytes != maxBytes {
			t.Fatalf("got fetch position %+v, want offset %d and at most %d bytes", p, offset, maxBytes)
		}
	}
	wantFetch(0, 1<<20)
	s.respond("a", records(0, 0))
	wantFetch(3, 1<<20)
	d.set(low) // the leader may still accept records from clients, so the follower keeps up
	s.respond("a", records(3, 0))
	wantFetch(6, 1<<20)
	d.set(full)
	s.respond("a", records(6, 2))
	wantFetch(6, 0)
	if l := w.led("a").Log(); l.LogEnd() != 6 || l.HighWatermark() != 6 || l.LogStart() != 2 || l.Err() != nil {
		t.Fatalf("got offsets %d to %d with high watermark %d; %v", l.LogStart(), l.LogEnd(), l.HighWatermark(), l.Err())
	}
	s.respond("a", records(6, 4))
	wantFetch(6, 0) // after a pause
	if start := w.led("a").Log().LogStart(); start != 4 {
		t.Fatalf("got log start offset %d, want 4", start)
	}
	d.set(enough)
	s.respond("a", records(6, 4))
	wantFetch(9, 1<<20)
	if end := w.led("a").Log().LogEnd(); end != 9 {
		t.Fatalf("got log end offset %d, want 9", end)
	}
}

func TestReassignmentStopsBeforeProducersAreRejected(t *testing.T) {
	d := newDisk(t)
	w := newDiskMonitoredWorld(t, map[string]*diskspace.Disk{"/logs": d.Disk})
	w.createLocalTopic("local", 1)
	added := partition("a", 0, other, self)
	added.ISR, added.AddingReplicas = []kafka.BrokerID{other}, []kafka.BrokerID{self}
	w.publish(topic("a"), added)
	check := func(waits bool) {
		t.Helper()
		q, _ := w.led("a").NextFetch()
		all := w.ps.ReassignmentProblems()
		if q.Full != waits || len(all) > 0 != waits || waits && !strings.Contains(all[0].Remedy, "`kvorum partitions cancel --topics a`") {
			t.Errorf("got the request %+v and the problems %+v, want a wait: %t", q, all, waits)
		}
	}
	check(false)
	d.set(d.Status().NeedFree + 1<<20)
	check(true)
	w.mustProduce("local", 1)
	w.publish(isr("a", 0, other, self)) // The high watermark now waits for this replica.
	check(false)
	w.publish(isr("a", 0, other))
	check(true)
	q, _ := w.led("a").NextFetch()
	_, err := w.led("a").ApplyResponse(q.FetchRequest, core.FetchResponse{Diverging: noDivergence}, nil) // Nothing is left to copy.
	must(t, err)
	check(false)
}

// failRenames makes the renaming of a partition directory fail for lack of disk space, until the returned function has run the retries for a minute.
func (w *world) failRenames(suffix string) (freeSpace func()) {
	var freed atomic.Bool
	w.fs = errorfs.Wrap(w.fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if !freed.Load() && op.Kind == errorfs.OpRename && strings.HasSuffix(op.Path, suffix) {
			return syscall.ENOSPC
		}
		return nil
	}))
	w.restart(w.image)
	w.openAll()
	return func() {
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
		defer cancel()
		freed.Store(true)
		loop.RunAll(ctx, w.dirs.Run, w.ps.retryExhausted)
	}
}

func TestRestoredLogIsOpenedOnceItsDirectoryCanBeRenamed(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newWorld(t)
		w.createLocalTopic("a", 1)
		w.mustProduce("a", 3)
		freeSpace := w.failRenames("-delete")
		w.publish(&record.RemoveTopicRecord{TopicID: topicID("a")})
		w.createLocalTopic("a", 1)
		wantCode(t, w.produce(ProduceOptions{Acks: 1}, "a", 1).Err, errcode.KafkaStorageError)
		if freeSpace(); w.mustProduce("a", 1) != 3 {
			t.Errorf("the restored log ends at offset %d, want 4", w.led("a").Log().LogEnd())
		}
	})
}

func TestIncompleteLogIsReplacedOnceItsDirectoryCanBeRenamed(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newDiskMonitoredWorld(t, map[string]*diskspace.Disk{"/logs": newDisk(t).Disk})
		w.publish(topic("a"), partition("a", 0, self, other))
		w.mustProduce("a", 3)
		freeSpace := w.failRenames("/a-0")
		must(t, w.led("a").Log().MarkGap(0))
		w.publish(elect("a", 0, other))
		freeSpace()
		if q, ok := w.led("a").NextFetch(); !ok || q.Offset != 0 || w.led("a").CheckOnline() != nil || len(w.dirs.Strays.List()) != 1 {
			t.Errorf("the replica fetches from offset %d (%t, %v), and the strays are %+v", q.Offset, ok, w.led("a").Log().Err(), w.dirs.Strays.List())
		}
	})
}

func TestMoveToAFullDiskFails(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := newDisk(t)
		w := newDiskMonitoredWorld(t, map[string]*diskspace.Disk{second.Path: d.Disk}, second)
		w.createLocalTopic("a", 1)
		w.mustProduce("a", 3)
		w.move("a", second.Path)
		d.set(low)
		for elapsed := time.Duration(0); elapsed < 2*time.Minute; elapsed += time.Second {
			if w.advance(); elapsed < 20*time.Second && len(w.ps.rebuilder.Moves()) == 0 {
				t.Fatalf("the move has ended after %v, before the disk could reclaim space", elapsed)
			}
			time.Sleep(time.Second)
		}
		if _, copying := w.dirs.Moves.FutureIn(tp("a", 0)); copying || len(w.ps.rebuilder.Moves()) > 0 || w.home("a") != directory {
			t.Errorf("the copy exists: %t, and the replica is in %v", copying, w.home("a"))
		}
	})
}
