package replica

import (
	"bytes"
	"testing"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
)

// loseFrom makes the leader lose its records starting at offset, and starts a new epoch.
func (w *pair) loseFrom(t *testing.T, offset kafka.Offset) {
	t.Helper()
	w.publish(elect("orders", 0, third))
	if err := w.leader.led("orders").Log().TruncateTo(offset); err != nil {
		t.Fatal(err)
	}
	w.publish(elect("orders", 0, other))
}

// onlyCopy returns the single copy of a broker and its batches.
func (w *world) onlyCopy() (storage.SetAside, []byte) {
	w.t.Helper()
	all := w.ps.truncationGuard.List()
	if len(all) != 1 {
		w.t.Fatalf("want one copy, got %+v", all)
	}
	data, err := w.ps.truncationGuard.Read(all[0], 0, 1<<20)
	if err != nil {
		w.t.Fatal(err)
	}
	return all[0], data
}

func (w *world) wantProblem(kinds ...problem.Kind) {
	w.t.Helper()
	got := w.ps.truncationGuard.Problems()
	if len(got) != len(kinds) || len(got) == 1 && (got[0].Kind != kinds[0] || got[0].Partitions[0] != "orders-0") {
		w.t.Fatalf("got problems %+v, want %v", got, kinds)
	}
}

func TestCommittedRecordsAreSetAsideAndReportedUntilDeleted(t *testing.T) {
	w := newPair(t)
	before := content(t, w.replica(t).Log())
	w.loseFrom(t, 20)
	w.sync(t)
	w.checkLogsMatch(t)
	if c := w.follower.ps.truncationGuard.Counts().Committed; c.Made != 1 || c.Copies != 1 {
		t.Fatalf("unexpected metrics %+v", c)
	}
	w.restart(t, false)
	a, data := w.follower.onlyCopy()
	if !a.Committed || a.StartOffset != 20 || a.EndOffset != 60 || !bytes.Equal(data, before[len(before)/3:]) {
		t.Fatalf("unexpected copy %+v", a)
	}
	w.follower.wantProblem(problem.RecordsSetAside)
	if err := w.follower.ps.truncationGuard.Delete(a); err != nil {
		t.Fatal(err)
	}
	w.follower.wantProblem()
}

func TestRecordsAboveAStaleHighWatermarkAreSetAsideWithoutAnAlarm(t *testing.T) {
	w := newPair(t)
	w.leader.mustProduce("orders", 10)
	w.sync(t)
	w.restart(t, false)
	w.loseFrom(t, 60)
	w.sync(t)
	if a, _ := w.follower.onlyCopy(); a.Committed || a.StartOffset != 60 || a.EndOffset != 70 {
		t.Fatalf("unexpected copy %+v", a)
	}
	w.follower.wantProblem()
}

// diverge tells the follower of a partition that the leader's epoch 0 ends at an offset.
func (w *world) diverge(name string, offset kafka.Offset) error {
	p := w.led(name)
	q, _ := p.NextFetch()
	_, err := p.ApplyResponse(q.FetchRequest, core.FetchResponse{Diverging: kafka.EpochOffset{Epoch: 0, Offset: offset}}, nil)
	return err
}

// A later leader that never followed the new leader can still commit the truncated records.
func TestTruncationAfterACleanElectionSetsRecordsAsideWithoutAnAlarm(t *testing.T) {
	w := newPair(t)
	w.leader.mustProduce("orders", 10)
	w.sync(t)
	w.publish(elect("orders", 0, third), isr("orders", 0, third, self))
	for name, w := range map[string]*world{"in-sync follower": w.follower, "former leader": w.leader} {
		err := w.diverge("orders", 60)
		if end := w.led("orders").Log().LogEnd(); err != nil || end != 60 {
			t.Fatalf("%s: the log ends at %d, error %v", name, end, err)
		}
		if a, _ := w.onlyCopy(); a.Committed || a.StartOffset != 60 || a.EndOffset != 70 {
			t.Errorf("%s: unexpected copy %+v", name, a)
		}
		w.wantProblem()
	}
}

func TestAFollowerDoesNotTruncateWithoutSpaceForTheCopy(t *testing.T) {
	d := newDisk(t)
	w := newDiskMonitoredWorld(t, map[string]*diskspace.Disk{"/logs": d.Disk})
	w.publish(topic("orders"), partition("orders", 0, self, other), isr("orders", 0, self))
	w.mustProduce("orders", 10)
	w.publish(elect("orders", 0, other), isr("orders", 0, other))
	d.set(full)
	if err := w.diverge("orders", 0); err == nil || w.led("orders").Log().LogEnd() != 10 {
		t.Fatalf("the log was truncated on a full disk: %v", err)
	}
	w.wantProblem(problem.TruncationBlocked)

	p := w.led("orders")
	q, _ := p.NextFetch()
	if _, err := p.ApplyResponse(q.FetchRequest, core.FetchResponse{Diverging: kafka.EpochOffset{Epoch: kafka.NoEpoch}, HighWatermark: 10}, nil); err != nil {
		t.Fatal(err)
	}
	w.wantProblem() // The truncation is no longer needed.

	d.set(enough)
	if err := w.diverge("orders", 0); err != nil || w.led("orders").Log().LogEnd() != 0 {
		t.Fatalf("the log was not truncated after space was freed: %v", err)
	}
	w.wantProblem(problem.RecordsSetAside)
}

func TestRepairSetsAsideWhatOnlyTheUnreadableLogHas(t *testing.T) {
	w := newPair(t)
	before := content(t, w.replica(t).Log())
	w.corruptTopicID(t)
	w.restart(t, false)
	w.loseFrom(t, 20)
	for range 5 { // The leader's log grows past the lost records.
		w.leader.mustProduce("orders", 10)
	}
	w.maybeRepair(t)
	w.checkLogsMatch(t)
	if a, data := w.follower.onlyCopy(); !a.Committed || a.StartOffset != 20 || a.EndOffset != 60 || !bytes.Equal(data, before[len(before)/3:]) {
		t.Fatalf("unexpected copy %+v", a)
	}
}

func TestRepairDoesNotReplaceALogThatStillHasToBeTruncated(t *testing.T) {
	w := newPair(t)
	if err := w.follower.dirs.Moves.BeginRepair(tp("orders", 0), topicID("orders"), 0); err != nil {
		t.Fatal(err)
	}
	w.loseFrom(t, 20)
	w.publish(isr("orders", 0, other))
	for range 5 {
		w.leader.mustProduce("orders", 10)
	}
	w.maybeRepair(t)
	if end := w.replica(t).Log().LogEnd(); end != 60 {
		t.Fatalf("the diverged log was replaced by one that ends at %d", end)
	}
}
