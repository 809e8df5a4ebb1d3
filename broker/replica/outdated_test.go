package replica

import (
	"context"
	"fmt"
	"math"
	"strings"
	"testing"

	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
)

// newOutdatedPair returns a pair whose follower has missed a purged tombstone, and has no disk space for a second copy. The leader answers for every other
// broker.
func newOutdatedPair(t *testing.T) (*pair, *disk) {
	w, d := newKeyedPair(t), newDisk(t)
	w.follower.disks = map[string]*diskspace.Disk{"/logs": d.Disk}
	w.restart(t, false)
	w.publish(topicConfig("orders", "delete.retention.ms", "0"),
		&record.RegisterBrokerRecord{BrokerID: third, BrokerEpoch: epochOf(third), IncarnationID: kafka.UUID{3},
			EndPoints: []record.Endpoint{{Name: "INTERNAL", Host: "broker3", Port: 9092}}})
	produce := func(key string, value []byte) {
		b := batch.NewBuilder(batch.Compression{})
		b.Add(1000, []byte(key), value)
		in := []ProducePartition{{TopicPartition: tp("orders", 0), Records: b.AppendTo(nil, 0, 0)}}
		must(t, w.leader.ps.Produce(t.Context(), ProduceOptions{Acks: 1, NowMs: 1000}, in, nil)[0].Err)
	}
	for i := range 3 { // These survive compaction, and a copy needs a fetch for each.
		produce(fmt.Sprint(i), make([]byte, 300))
	}
	produce("unique", nil)
	w.leader.mustProduce("orders", 10)
	l := w.leader.led("orders").Log()
	w.leader.publish(broker(self, true)) // The high watermark would wait for a follower that may rejoin.
	w.publish(isr("orders", 0, other, third))
	w.third(l.LogEnd())
	must(t, l.Roll(1000))
	l.Deletions().ExpireLaggingFetches(math.MaxInt64)
	for range 2 { // The first round sets the delete horizon.
		r, err := l.DirtyRange(kafka.NoOffset, 2000)
		must(t, err)
		_, _, err = l.Compact(t.Context(), r, storage.CleanerOptions{KeyMemory: 1 << 16}, func(context.Context, int) error { return nil }, 2000)
		must(t, err)
	}
	if w.sync(t); !w.replica(t).stale() {
		t.Fatalf("the follower has missed no purge; the leader has %+v and the high watermark %d", l.Deletions().Note(), l.HighWatermark())
	}
	d.set(d.Status().NeedFree + l.Size() - 1)
	return w, d
}

// retryRepair makes enough attempts for the outdated log to be dropped.
func (w *pair) retryRepair(t *testing.T) {
	t.Helper()
	for range failuresBeforeDrop + 1 {
		if w.maybeRepair(t); w.repairs.backoffs[w.replica(t)] != nil {
			w.repairs.backoffs[w.replica(t)].untilMs = 0
		}
	}
}

func TestOutdatedReplicaIsDroppedIfItsRebuildDoesNotFit(t *testing.T) {
	w, _ := newOutdatedPair(t)
	must(t, w.follower.dirs.SaveHighWatermark(tp("orders", 0)))
	w.retryRepair(t)
	if saved, err := vfs.ReadStart(w.follower.fs, "/logs/"+checkpoint.HighWatermark, 1<<10); err != nil || !strings.Contains(string(saved), "orders 0 0 ") {
		t.Errorf("a crash would make the dropped records look lost: the checkpoint has %q, %v", saved, err)
	}
	w.sync(t)
	got, want := w.replica(t).Log(), w.leader.led("orders").Log()
	if w.replica(t).stale() || got.Size() != want.Size() || got.LogEnd() != want.LogEnd() || got.Deletions().Note().Overcompacted() {
		t.Errorf("the follower has %d bytes up to offset %d, want %d up to %d: %+v", got.Size(), got.LogEnd(), want.Size(), want.LogEnd(), w.repairs.backoffs)
	}
	if problems := append(w.follower.ps.IncompleteProblems(), w.follower.ps.TruncationGuard().Problems()...); len(problems) > 0 {
		t.Errorf("got the problems %+v", problems)
	}
}

func TestRebuildNeedsSpaceOnlyForTheLeadersLog(t *testing.T) {
	w, d := newOutdatedPair(t)
	d.set(d.Status().NeedFree + w.leader.led("orders").Log().Size())
	if w.maybeRepair(t); w.replica(t).stale() {
		t.Errorf("the follower was not rebuilt: %+v", w.repairs.backoffs[w.replica(t)])
	}
}

func TestOutdatedReplicaIsKeptWithoutEvidence(t *testing.T) {
	for want, change := range map[string]func(*pair, *disk){
		"too few in-sync replicas": func(w *pair, _ *disk) { w.publish(isr("orders", 0, other)) },
		"in the ISR":               func(w *pair, _ *disk) { w.publish(isr("orders", 0, other, third, self)) },
		"is needed, and the disk of /logs can spare 0 bytes": func(w *pair, d *disk) { // The leader's log does not fit by itself.
			for range 30 {
				w.leader.mustProduce("orders", 10)
			}
			d.set(d.Status().NeedFree)
		},
	} {
		w, d := newOutdatedPair(t)
		change(w, d)
		before := w.replica(t).Log().Size()
		w.retryRepair(t)
		problems := w.follower.ps.IncompleteProblems()
		if w.replica(t).Log().Size() != before || len(problems) != 1 || !strings.Contains(problems[0].Remedy, want) {
			t.Errorf("%s: the follower has %d of %d bytes, and reports %+v", want, w.replica(t).Log().Size(), before, problems)
		}
	}
}
