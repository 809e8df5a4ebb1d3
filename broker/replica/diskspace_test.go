package replica

import (
	"log/slog"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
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
