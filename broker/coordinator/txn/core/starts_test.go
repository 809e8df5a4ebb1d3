package core

import (
	"testing"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// prepareCommit runs a version 0 transaction up to its PrepareCommit record. It returns the report of each partition, whose first batch has the given
// offset.
func (w *world) prepareCommit(p Producer, partitions kafka.PartitionID, first kafka.Offset) (reports []Report) {
	w.t.Helper()
	add := Add{TransactionalID: "x", Producer: p, Starts: Starts{}}
	for id := range partitions {
		r := openAt(id, first, Committed)
		reports = append(reports, r)
		add.Partitions = append(add.Partitions, r.TopicPartition)
		add.Starts[r.TopicPartition] = r
	}
	w.submit(add)
	Verify(w.state, add)
	if a := w.submit(ending(p, true, 0)); a.Code != errcode.None {
		w.t.Fatalf("the commit failed with %v", a.Code)
	}
	return reports
}

// A transaction whose partitions fit in max.message.bytes must complete, however large its starts and outcomes are.
func TestRecordsFitInALowMaxMessageBytes(t *testing.T) {
	w := newWorld(t, 1)
	w.maxBatch = 5000
	p := w.submit(initialized(NoProducer)).Producer
	for first := range kafka.Offset(2) {
		ended := w.prepareCommit(p, 1000, first)
		w.submit(Marked{Markers: w.tasks[first].(Markers), Ended: ended})
	}
	for i, r := range w.log {
		b := batch.NewBuilder(batch.Compression{})
		b.Add(w.nowMs, r.Key, r.Value)
		if size := len(b.AppendTo(nil, 0, 0)); size > w.maxBatch {
			t.Errorf("record %d needs a batch of %d bytes, want at most %d", i, size, w.maxBatch)
		}
	}
	w.check()
	if e, _ := w.replayed().entries.Get("x"); e.history.outcome(openAt(0, 1, Undecided)) != Committed {
		t.Error("the last record has none of the outcomes that would fit")
	}
}

// The corrupt records may include the producer's next transaction, which the markers of the earlier decision must not commit.
func TestResolvedCommitSendsItsStarts(t *testing.T) {
	w := newWorld(t, 1)
	p := w.submit(initialized(NoProducer)).Producer
	want := w.prepareCommit(p, 1, 7)[0]
	w.lose()
	w.submit(Resolve{Producer: p, Fresh: noProducer})
	if got := w.tasks[0].(Markers).Starts[want.TopicPartition]; got != want {
		t.Errorf("got the start %+v, want %+v", got, want)
	}
}

// The start may come from a delayed verification of an earlier transaction, so it must not decide anything unless the log can have lost records.
func TestResumedCommitSendsItsStartsOnlyIfTheLogDoesNotFlush(t *testing.T) {
	for flushes, want := range map[bool]int{false: 1, true: 0} {
		w := newWorld(t, 1)
		w.flushes = flushes
		w.prepareCommit(w.submit(initialized(NoProducer)).Producer, 1, 7)
		w.fail()
		if got := w.tasks[0].(Markers).Starts; len(got) != want {
			t.Errorf("flushes=%t: the markers have the starts %v, want %d", flushes, got, want)
		}
	}
}
