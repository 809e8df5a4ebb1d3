package replica

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/broker/deletion"
	"kvorum/broker/repair"
	"kvorum/broker/replica/core"
	"kvorum/broker/replica/follower"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
)

// compactUncheckpointed compacts a log without a cleaner checkpoint, as an interrupted cleaning does. All records have one key, so only the last one survives.
func compactUncheckpointed(t *testing.T, l *storage.Log) {
	t.Helper()
	r, err := l.DirtyRange(kafka.NoOffset, 2000)
	must(t, err)
	end, _, err := l.Compact(t.Context(), r, storage.CleanerOptions{KeyMemory: 1 << 16}, func(context.Context, int) error { return nil }, 2000)
	if err != nil || end <= 70 {
		t.Fatalf("compacted to offset %d: %v", end, err)
	}
}

// newKeyedPair returns a pair with 150 committed records. Offset 60 has a key of its own, and survives compaction.
func newKeyedPair(t *testing.T) *pair { return newVersionedPair(t, 1) }

// newVersionedPair is newKeyedPair with n values of that key in one batch.
func newVersionedPair(t *testing.T, n int) *pair {
	w := newPair(t)
	w.publish(topicConfig("orders", "internal.segment.bytes", "600"))
	b := batch.NewBuilder(batch.Compression{})
	for range n {
		b.Add(1000, []byte("unique"), []byte("value"))
	}
	in := []ProducePartition{{TopicPartition: tp("orders", 0), Records: b.AppendTo(nil, 0, 0)}}
	must(t, w.leader.ps.Produce(t.Context(), ProduceOptions{Acks: 1, NowMs: 1000}, in, nil)[0].Err)
	w.leader.mustProduce("orders", 10-n)
	for range 8 {
		w.leader.mustProduce("orders", 10)
	}
	w.third(150)
	w.sync(t)
	return w
}

func (w *pair) truncateLeader(t *testing.T, to kafka.Offset) {
	t.Helper()
	change := isr("orders", 0, other, self).(*record.PartitionChangeRecord)
	change.Leader = other
	w.publish(change)
	p := w.leader.led("orders")
	epoch, _ := p.LeaderEpoch()
	must(t, p.TruncateMirrored(to, epoch))
	w.sync(t)
}

func TestFollowerThatCompactedBeyondATruncationIsRebuilt(t *testing.T) {
	w := newKeyedPair(t)
	compactUncheckpointed(t, w.replica(t).Log())
	w.truncateLeader(t, 61)
	w.restart(t, false)
	if p := w.replica(t); !p.overcompacted() || p.followerIs((*core.Follower).LeaderReportsLosses) {
		t.Error("the follower trusts its own log or the leader's before the leader has responded")
	}
	w.sync(t)
	w.repairs.repairAll(t.Context())
	w.sync(t)
	if p, want := w.replica(t), w.leader.led("orders").Log().Size(); p.Log().Size() != want || p.stale() {
		t.Errorf("the follower has %d of %d bytes, stale: %t", p.Log().Size(), want, p.stale())
	}
}

func TestTruncationAboveTheCompactionCausesNoRebuild(t *testing.T) {
	w := newKeyedPair(t)
	w.leader.mustProduce("orders", 10)
	w.sync(t)
	compactUncheckpointed(t, w.replica(t).Log())
	if w.truncateLeader(t, 150); w.replica(t).stale() {
		t.Error("the follower waits for a rebuild")
	}
}

func TestRebuildFromAnOvercompactedLeaderHappensOnceAndKeepsTheOldLog(t *testing.T) {
	w := newKeyedPair(t)
	compactUncheckpointed(t, w.replica(t).Log())
	compactUncheckpointed(t, w.leader.led("orders").Log())
	w.truncateLeader(t, 61)
	w.repairs.repairAll(t.Context())
	w.restart(t, false)
	if w.sync(t); w.replica(t).stale() || !w.replica(t).Log().Deletions().Note().Overcompacted() {
		t.Error("the copy does not share the leader's loss")
	}
	for _, a := range w.follower.ps.truncationGuard.List() {
		if a.Committed && a.EndOffset == 61 {
			return
		}
	}
	t.Error("the old log was not set aside")
}

func TestCopyOfACompactedLogReliesOnTheSameRecords(t *testing.T) {
	for name, test := range map[string]struct {
		epoch                 kafka.LeaderEpoch
		committed, truncateTo kafka.Offset
		want                  bool
	}{
		"the next leader has the records":   {0, 100, 80, false},
		"the next leader has fewer records": {0, 80, 80, true},
		"the next leader has other records": {1, 100, 80, true},
		"the copy is truncated":             {0, 100, 70, true},
	} {
		t.Run(name, func(t *testing.T) {
			l := newPair(t).replica(t).Log()
			at := func(base kafka.Offset, epoch kafka.LeaderEpoch) []byte {
				b := batch.NewBuilder(batch.Compression{})
				b.Add(1000, []byte("key"), []byte("value"))
				return b.AppendTo(nil, base, epoch)
			}
			must(t, follower.AppendCompacted(l, deletion.Compaction{End: 100}, deletion.Unchecked, at(69, 0), 100, 1000))
			must(t, follower.AppendCompacted(l, deletion.Compaction{}, deletion.Unchecked, at(79, test.epoch), test.committed, 1000))
			must(t, l.TruncateTo(test.truncateTo))
			if got := l.Deletions().Note().Overcompacted(); got != test.want {
				t.Errorf("overcompacted: %t", got)
			}
		})
	}
}

// newResignedPair returns a pair whose follower is overcompacted, and has taken the ISR below its minimum size.
func newResignedPair(t *testing.T, leaderCompacts bool) *pair {
	w := newKeyedPair(t)
	w.publish(topicConfig("orders", "min.insync.replicas", "2"))
	if compactUncheckpointed(t, w.replica(t).Log()); leaderCompacts {
		compactUncheckpointed(t, w.leader.led("orders").Log())
	}
	if w.truncateLeader(t, 61); w.home(t) != kafka.DirectoryLost {
		t.Fatal("the fetch did not make the follower resign")
	}
	w.publish(isr("orders", 0, other), placed(kafka.DirectoryLost, other))
	return w
}

func TestOvercompactedFollowerIsIneligibleExactlyUntilItIsRebuilt(t *testing.T) {
	for _, leaderCompacts := range []bool{false, true} {
		w := newResignedPair(t, leaderCompacts)
		w.restart(t, false)
		for _, state := range []string{"closed", "open"} { // home opens the log.
			if w.repairs.repairAll(t.Context()); w.home(t) == directory {
				t.Fatalf("the restart made the follower eligible while its log was %s", state)
			}
		}
		w.sync(t)
		if w.repairs.repairAll(t.Context()); w.home(t) != directory || w.replica(t).stale() {
			t.Errorf("the follower is still ineligible; overcompacted leader: %t", leaderCompacts)
		}
	}
}

func TestOvercompactedFollowerReturnsIfItsCopyNeedsTheHighWatermarkToAdvance(t *testing.T) {
	w := newResignedPair(t, false)
	p, ps := w.replica(t), w.follower.ps
	must(t, ps.dirs.Moves.BeginRepair(p.name, p.topicID, 0))
	w.leader.led("orders").Log().SetHighWatermark(0) // The leader has restarted from an old checkpoint.
	w.sync(t)
	if ps.restoreDirAssignment(p, false); w.home(t) != directory {
		t.Error("the follower and the high watermark wait for each other")
	}
}

func TestOvercompactedFollowerDoesNotWaitForAnUnrelatedCopy(t *testing.T) {
	for _, leader := range []kafka.BrokerID{kafka.NoLeader, other} {
		inBubble(t, func(t *testing.T) {
			w := newKeyedPair(t)
			ps, slow := w.follower.ps, tp("slow", 0)
			w.publish(topic("slow"), partition("slow", 0, other, self), isr("slow", 0, other))
			for range 200 {
				w.leader.mustProduce("slow", 100)
			}
			must(t, ps.dirs.Moves.BeginRepair(slow, ps.getOpen(slow).topicID, 0))
			ps.rebuilder.SetRate(0)
			done := make(chan struct{})
			go func() {
				defer close(done)
				w.repairs.repairAll(t.Context())
			}()
			synctest.Wait()
			compactUncheckpointed(t, w.replica(t).Log())
			w.truncateLeader(t, 61)
			if w.publish(isr("orders", 0, other), placed(kafka.DirectoryLost, leader)); leader == other {
				w.sync(t)
			}
			ps.rebuilder.SetRate(500)
			time.Sleep(time.Minute)
			if synctest.Wait(); w.home(t) != directory || w.replica(t).stale() || !ps.dirs.Moves.Repairing(slow) {
				t.Errorf("leader %d: the follower did not become eligible during the other copy", leader)
			}
			if <-done; ps.dirs.Moves.Repairing(slow) {
				t.Errorf("leader %d: the other copy did not finish", leader)
			}
		})
	}
}

func TestUnfinishedCopyThatIsElectedIsOvercompacted(t *testing.T) {
	w := newPair(t)
	l := w.replica(t).Log()
	must(t, l.Deletions().InheritCompaction(deletion.Compaction{End: 100}, deletion.Unchecked, someRecords(1), 100))
	if w.publish(elect("orders", 0, self)); !l.Deletions().Note().Overcompacted() {
		t.Error("the leader has not recorded the loss")
	}
}

func TestLeaderReportsWhetherItHasTheAwaitedRecords(t *testing.T) {
	// The leader's high watermark is 60, and its first epoch ends at 70.
	for end, want := range map[kafka.Offset]bool{70: false, 71: true} {
		w := newPair(t)
		w.leader.mustProduce("orders", 10)
		w.publish(elect("orders", 0, other))
		p := w.replica(t)
		c := w.openRepair(t, core.CopyAsConsumer)
		c.fetch(t)
		for _, l := range []*storage.Log{p.Log(), c.log} {
			must(t, l.Deletions().InheritCompaction(deletion.Compaction{End: end}, deletion.Unchecked, someRecords(1), end))
		}
		for !c.ready && !c.log.Deletions().Note().Overcompacted() {
			c.fetch(t)
		}
		w.sync(t)
		if own, copied := p.Log().Deletions().Note().Overcompacted(), c.log.Deletions().Note().Overcompacted(); own != want || copied != want {
			t.Errorf("compaction end %d: the log is overcompacted: %t, and the copy: %t", end, own, copied)
		}
	}
}

func TestRangeRepairInheritsALossOnlyFromTheLastSource(t *testing.T) {
	for name, test := range map[string]struct {
		before func(*testing.T, *pair)
		loss   bool
	}{
		"same history":         {func(*testing.T, *pair) {}, false},
		"overcompacted source": {func(t *testing.T, w *pair) { w.truncateLeader(t, 62) }, true},
		"diverged source": {func(t *testing.T, w *pair) {
			must(t, w.replica(t).Log().TruncateTo(62))
			w.publish(elect("orders", 0, self))
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newVersionedPair(t, 2)
			w.publish(topicConfig("orders", "cleanup.policy", "compact"))
			source, l := w.leader.led("orders").Log(), w.replica(t).Log()
			compactUncheckpointed(t, source)
			test.before(t, w)
			w.corruptBatch(t, 60, 70, 0xff, 0xff)
			must(t, l.Corruptions().Inspect(60, 0))
			repairer := w.follower.ps.repairer
			_, err := repairer.Resolve(t.Context(), l, 60)
			if _, waits := repairer.Find(l, func(d repair.Damage) bool { return d.State == repair.Waiting }); waits != test.loss || waits != (err != nil) {
				t.Fatalf("the repair waits for the unreachable third replica: %t, %v", waits, err)
			}
			w.publish(&record.PartitionChangeRecord{TopicID: topicID("orders"), Leader: -2, LeaderRecoveryState: -1, Replicas: []kafka.BrokerID{other, self},
				ISR: []kafka.BrokerID{other, self}, Directories: []kafka.DirectoryID{directoryOf(other), directory}})
			_, err = repairer.Resolve(t.Context(), l, 60)
			must(t, err)
			got, theirs := l.Deletions().Note().Compaction, source.Deletions().Note().Compaction
			if l.Corruptions().First() != nil || (got.LossID != theirs.LossID && got.LossEnd > 60) != test.loss || !test.loss && got != theirs {
				t.Errorf("got %+v from a source with %+v; corruption: %v", got, theirs, l.Corruptions().First())
			}
		})
	}
}
