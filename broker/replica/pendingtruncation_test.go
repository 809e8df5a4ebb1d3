package replica

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"kvorum/broker/deletion"
	"kvorum/broker/replica/core"
	"kvorum/broker/replica/follower"
	"kvorum/broker/replica/rebuild"
	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/setaside"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/image"
	"kvorum/protocol/batch"
)

// blockTruncation gives the follower one diverged batch per epoch from offset 60 on, and corrupts an earlier batch. The new leader then requires a truncation
// of only the last batch, which fails. It returns the diverged batches.
func blockTruncation(t *testing.T, w *pair, epochs ...kafka.LeaderEpoch) (diverged []byte) {
	t.Helper()
	w.publish(topicConfig("orders", "segment.bytes", "100000"))
	p := w.replica(t)
	for i, epoch := range epochs {
		diverged = batch.AppendData(diverged, 60+kafka.Offset(i), epoch, 1000, [][]byte{[]byte("only here")})
	}
	if _, err := p.Log().AppendFollower(bytes.Clone(diverged), 1000); err != nil {
		t.Fatal(err)
	}
	w.corruptBeyondRangeRepair(t)
	w.corruptBatch(t, 55, 8, 0xff, 0xff, 0xff, 0xff)
	for range epochs {
		w.publish(elect("orders", 0, other), isr("orders", 0, other, third))
	}
	q, _ := p.NextFetch()
	if _, err := p.ApplyResponse(q.FetchRequest, core.FetchResponse{Diverging: kafka.EpochOffset{Offset: q.Offset - 1}}, nil); err == nil {
		t.Fatal("the corruption did not prevent the truncation")
	}
	guard := w.follower.ps.truncationGuard
	for _, a := range guard.List() { // Only what the repair sets aside counts.
		if err := guard.Delete(a); err != nil {
			t.Fatal(err)
		}
	}
	return diverged
}

// completeCopy returns a repair copy that is ready for its swap.
func completeCopy(t *testing.T, w *pair) *repairCopy {
	t.Helper()
	c := w.openRepair(t, core.CopyAsConsumer)
	for !c.ready {
		c.fetch(t)
	}
	return c
}

func TestDivergedLogThatCannotBeTruncatedIsReplaced(t *testing.T) {
	for name, c := range map[string]struct {
		highWatermark kafka.Offset
		epochs        []kafka.LeaderEpoch
	}{
		"current high watermark":              {60, []kafka.LeaderEpoch{0}},
		"high watermark below the corruption": {0, []kafka.LeaderEpoch{0}},
		"two truncations":                     {60, []kafka.LeaderEpoch{0, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newPair(t)
			diverged := blockTruncation(t, w, c.epochs...)
			w.replica(t).Log().SetHighWatermark(c.highWatermark)
			w.leader.mustProduce("orders", 10)
			w.third(70)
			w.maybeRepair(t)
			w.checkLogsMatch(t)
			guard := w.follower.ps.truncationGuard
			copies := guard.List()
			if len(copies) != 1 || copies[0].Committed {
				t.Fatalf("got the set-aside copies %+v, want one that is possibly committed", copies)
			}
			if data, err := guard.Read(copies[0], 0, 1<<20); err != nil || !bytes.HasSuffix(data, diverged) {
				t.Errorf("the diverged batches were not set aside: %v", err)
			}
			w.sync(t)
		})
	}
}

// commitAfterGap gives the leader a log in which compaction has removed the first records of its epoch.
func commitAfterGap(t *testing.T, w *pair) {
	t.Helper()
	l := w.leader.ps.known(tp("orders", 0)).Log()
	if _, err := l.AppendFollower(batch.AppendData(nil, 69, l.Epochs().Latest(), 1000, [][]byte{[]byte("retained")}), 1000); err != nil {
		t.Fatal(err)
	}
	w.leader.mustProduce("orders", 10)
	w.third(80)
}

func TestCopyThatMayHideAForkSetsTheWholeLogAside(t *testing.T) {
	w := newPair(t)
	old := w.replica(t).Log()
	// Compaction below the divergence must not raise an alarm.
	must(t, old.TruncateTo(50))
	must(t, old.Deletions().InheritCompaction(deletion.Compaction{End: 55}, deletion.Present, batch.AppendData(nil, 50, 0, 1000, [][]byte{{1}}), 60))
	w.sync(t)
	blockTruncation(t, w, 0)
	if end := old.Deletions().Note().Compaction.End; end != 55 {
		t.Fatalf("the log is compacted up to offset %d, want 55", end)
	}
	size := old.Size()
	commitAfterGap(t, w)
	if w.maybeRepair(t); w.replica(t).Log() == old {
		t.Fatal("the log was not replaced")
	}
	guard := w.follower.ps.truncationGuard
	copies := guard.List()
	if len(copies) != 1 || copies[0].Committed {
		t.Fatalf("got the set-aside copies %+v, want one that is possibly committed", copies)
	}
	if data, err := guard.Read(copies[0], 0, 1<<20); err != nil || int64(len(data)) != size {
		t.Errorf("%d of %d bytes were set aside: %v", len(data), size, err)
	}
}

func TestCopyThatMayHideADivergenceWaitsForTheFetcher(t *testing.T) {
	w := newPair(t)
	w.corruptBeyondRangeRepair(t)
	w.publish(elect("orders", 0, other), isr("orders", 0, other, third))
	commitAfterGap(t, w)
	p, c := w.replica(t), completeCopy(t, w)
	if swapped, err := c.swap(); swapped || err != nil {
		t.Fatalf("got %t and %v before the leader has seen the log, want no swap and no error", swapped, err)
	}
	q, _ := p.NextFetch()
	if _, err := p.ApplyResponse(q.FetchRequest, core.FetchResponse{HighWatermark: 80, Diverging: kafka.EpochOffset{Epoch: kafka.NoEpoch}}, nil); err != nil {
		t.Fatal(err)
	}
	if swapped, err := c.swap(); !swapped || err != nil {
		t.Errorf("got %t and %v after the leader has accepted the log, want a swap", swapped, err)
	}
}

// The repair must finish on an idle topic, whose log need not reach the end of the diverged one.
func TestDivergedLogIsReplacedWithoutNewRecords(t *testing.T) {
	for _, end := range []kafka.Offset{60, 61} {
		w := newPair(t)
		blockTruncation(t, w, 0)
		p := w.replica(t)
		old := p.Log()
		const path = "/logs/" + checkpoint.RecoveryPoint
		must(t, errors.Join(old.Flush(), vfs.Replace(w.follower.fs, path, checkpoint.Offsets{tp("orders", 0): 61}.Append(nil))))
		earlier, _ := p.NextFetch()
		if end > 60 {
			w.leader.mustProduce("orders", 1)
			w.third(end)
		}
		if w.maybeRepair(t); p.Log() == old || len(w.follower.ps.truncationGuard.List()) != 1 {
			t.Fatalf("leader's end %d: the log was not replaced, or its tail was not set aside", end)
		}
		_, err := p.ApplyResponse(earlier.FetchRequest, core.FetchResponse{Diverging: kafka.EpochOffset{Offset: 60}}, nil)
		if err != nil || p.Log().LogEnd() != end {
			t.Errorf("leader's end %d: the response to an earlier fetch has left the end %d, and %v", end, p.Log().LogEnd(), err)
		}
		points, err := checkpoint.ReadOffsets(w.follower.fs, path)
		if err != nil || points[tp("orders", 0)] > end {
			t.Errorf("leader's end %d: a crash would find the recovery points %v, %v", end, points, err)
		}
	}
}

func TestCopyThatLacksRecordsBelowTheTruncationReplacesNothing(t *testing.T) {
	w := newPair(t)
	blockTruncation(t, w, 0, 1) // The pending truncation keeps offset 60, which the copy lacks.
	old := w.replica(t).Log()
	if w.maybeRepair(t); w.replica(t).Log() != old {
		t.Error("the log was replaced")
	}
}

func TestRepairOfAnElectedReplicaSetsNothingAside(t *testing.T) {
	w := newPair(t)
	c := blockedRepair(t, w)
	w.publish(elect("orders", 0, self), isr("orders", 0, self))
	if _, err := c.swap(); !errors.Is(err, rebuild.ErrLeaderChanged) || len(w.follower.ps.truncationGuard.List()) > 0 {
		t.Errorf("got %v and the set-aside copies %+v, want %v and none", err, w.follower.ps.truncationGuard.List(), rebuild.ErrLeaderChanged)
	}
}

// blockedRepair returns a copy that is ready to replace a log whose truncation is pending.
func blockedRepair(t *testing.T, w *pair) *repairCopy {
	t.Helper()
	blockTruncation(t, w, 0)
	w.leader.mustProduce("orders", 10)
	w.third(70)
	return completeCopy(t, w)
}

func TestOneSwapSetsALogAsideOnce(t *testing.T) {
	w := newPair(t)
	l := w.replica(t).Log()
	all := content(t, l)
	last := all[len(all)/6*5:]
	must(t, l.TruncateTo(50))
	must(t, follower.AppendCompacted(l, deletion.Compaction{End: 55}, deletion.Present, last, 60, 1000))
	must(t, l.TruncateTo(50))
	must(t, follower.Append(l, last, 60, 1000))
	l.SetHighWatermark(60)
	if !l.Deletions().Note().Overcompacted() {
		t.Fatal("the log is not overcompacted")
	}
	if swapped, err := blockedRepair(t, w).swap(); !swapped || err != nil {
		t.Fatalf("got %t and %v, want a swap", swapped, err)
	}
	if a, _ := w.follower.onlyCopy(); !a.Committed || a.StartOffset != 0 || a.EndOffset != 61 {
		t.Errorf("got %+v, want the whole log as committed records", a)
	}
}

func TestRepairThatCannotSetRecordsAsideIsAProblem(t *testing.T) {
	w, d := newPair(t), newDisk(t)
	w.follower.disks = map[string]*diskspace.Disk{"/logs": d.Disk}
	w.restart(t, false)
	c := blockedRepair(t, w)
	d.set(full)
	if swapped, err := c.swap(); swapped || !errors.Is(err, storage.ErrNoSpace) {
		t.Fatalf("got %t and %v on a full disk, want %v", swapped, err, storage.ErrNoSpace)
	}
	w.follower.wantProblem(problem.TruncationBlocked)
	if blocked := w.follower.ps.truncationGuard.Counts().Blocked; blocked != 0 {
		t.Errorf("%d replicas count as stopped followers", blocked)
	}
	d.set(enough)
	if swapped, err := c.swap(); !swapped || err != nil {
		t.Fatalf("got %t and %v after space was freed, want a swap", swapped, err)
	}
	w.follower.wantProblem()
}

func TestRepairInAFailedDirectoryIsNoLongerBlocked(t *testing.T) {
	w, d := newPair(t), newDisk(t)
	w.follower.disks = map[string]*diskspace.Disk{"/logs": d.Disk}
	w.restart(t, false)
	c := blockedRepair(t, w)
	d.set(full)
	if _, err := c.swap(); !errors.Is(err, storage.ErrNoSpace) {
		t.Fatalf("got %v on a full disk, want %v", err, storage.ErrNoSpace)
	}
	must(t, w.follower.ps.dirs.Moves.Cancel(c.p.name)) // A failed directory also loses its copies without the partition's involvement.
	w.follower.wantProblem()
}

func TestRecordsThatASwapDiscardsGetTheFullRetention(t *testing.T) {
	w := newPair(t)
	blockTruncation(t, w, 0, 1)
	w.leader.mustProduce("orders", 10)
	w.third(70)
	c, guard := completeCopy(t, w), w.follower.ps.truncationGuard
	p, result := c.p, make(chan error)
	epoch, _ := p.LeaderEpoch()
	p.role.RLock() // The epoch changes while the swap waits for the lock.
	go func() {
		_, err := c.swap()
		result <- err
	}()
	eventually(t, "the set-aside copy", func() bool { return len(guard.List()) == 1 })
	p.makeFollower(&image.Partition{Leader: other, LeaderEpoch: epoch + 1})
	p.role.RUnlock()
	if err := <-result; !errors.Is(err, rebuild.ErrLeaderChanged) {
		t.Fatalf("got %v, want %v", err, rebuild.ErrLeaderChanged)
	}
	must(t, guard.Age(setaside.Retention-time.Minute))
	w.publish(elect("orders", 0, other))
	q, _ := p.NextFetch()
	if _, err := p.ApplyResponse(q.FetchRequest, core.FetchResponse{Diverging: kafka.EpochOffset{Offset: q.Offset - 1}}, nil); err == nil {
		t.Fatal("the corruption did not prevent the truncation")
	}
	if swapped, err := completeCopy(t, w).swap(); !swapped || err != nil {
		t.Fatalf("got %t and %v, want a swap", swapped, err)
	}
	must(t, guard.Age(time.Minute))
	if expired := guard.Expired(func(string) bool { return false }); len(expired) > 0 || len(guard.List()) == 0 {
		t.Errorf("a minute after the swap, %+v of %+v have expired", expired, guard.List())
	}
}
