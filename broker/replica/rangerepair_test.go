package replica

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/repair"
	"kvorum/broker/replica/core"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// home returns the replica's pending directory assignment.
func (w *pair) home(t *testing.T) kafka.DirectoryID {
	p, r := w.replica(t), w.follower.ps.dirAssignments
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.directories[p]
}

// placed returns a record that sets the directory of this broker's replica and the leader.
func placed(dir kafka.DirectoryID, leader kafka.BrokerID) record.Record {
	return &record.PartitionChangeRecord{TopicID: topicID("orders"), Leader: leader, LeaderRecoveryState: -1,
		Directories: []kafka.DirectoryID{directoryOf(other), dir, directoryOf(third)}}
}

// consumeAt returns the error of a consumer's fetch from the pair's second broker.
func (w *pair) consumeAt(t *testing.T, at kafka.Offset) errcode.Code {
	got := w.follower.ps.Fetch(t.Context(), FetchOptions{Replica: Consumer, MaxBytes: 1 << 20}, []FetchPartition{from("orders", 0, at)}, nil)[0]
	defer got.Records.Release()
	if got.Err == nil {
		_, got.Err = got.Records.AppendTo(nil)
	}
	return errcode.CodeOf(got.Err)
}

func TestCorruptLeaderIsRepairedInPlace(t *testing.T) {
	w := newPair(t)
	w.publish(elect("orders", 0, self))
	w.corruptBatch(t, 15, 70, 0xff, 0xff) // not detectable from the batch header
	if first, second := w.consumeAt(t, 15), w.consumeAt(t, 15); first != errcode.CorruptMessage || second != errcode.ReplicaNotAvailable {
		t.Fatalf("got %v and then %v, want a failed read and then a retriable error", first, second)
	}
	w.repairs.repairAll(t.Context())
	w.follower.ps.repairer.RepairAll(t.Context())
	w.checkLogsMatch(t)
	if w.home(t) == kafka.DirectoryLost {
		t.Error("the leader has resigned")
	}
}

func TestReadThatFailsJustBeforeItsRepairEndsIsRetried(t *testing.T) {
	w := newPair(t)
	p := w.replica(t)
	w.publish(elect("orders", 0, self))
	w.corruptBatch(t, 15, 70, 0xff, 0xff)
	w.consumeAt(t, 15)
	began := p.Log().Corruptions().Revision()
	_, err := p.Log().Read(15, 100, 60, true)
	w.follower.ps.repairer.RepairAll(t.Context())
	if left := p.Log().Corruptions().All(); errcode.CodeOf(err) != errcode.CorruptMessage || len(left) > 0 {
		t.Fatalf("got the error %v and the ranges %v, want a failed read and a finished repair", err, left)
	}
	if !p.awaitsRepair(err, began) {
		t.Error("the consumer gets CORRUPT_MESSAGE for a range that has been repaired")
	}
	if p.awaitsRepair(err, p.Log().Corruptions().Revision()) {
		t.Error("the consumer waits although no repair is pending or has ended")
	}
}

func TestCoordinatorSkipsOnlyWhatNoInSyncReplicaHas(t *testing.T) {
	w := newPair(t)
	p := w.replica(t)
	w.publish(elect("orders", 0, self))
	for _, at := range []kafka.Offset{15, 35} {
		w.corruptBatch(t, at, 70, 0xff, 0xff)
		w.consumeAt(t, at)
	}
	where, err := w.leader.ps.known(p.name).Log().Locate(35)
	if err != nil {
		t.Fatal(err)
	}
	w.overwriteIn(t, w.leader, where.File, where.Position+70, 0xff, 0xff)
	if next, err := p.Repair(t.Context(), 10); next != 10 || err != nil {
		t.Errorf("got next readable offset %d, %v; want 10", next, err)
	}
	if _, err := p.Repair(t.Context(), 30); err == nil {
		t.Error("the repair did not wait for the unreachable third replica")
	}
	w.publish(isr("orders", 0, other, self))
	if next, err := p.Repair(t.Context(), 30); next != 40 || err != nil {
		t.Errorf("got next readable offset %d, %v; want 40", next, err)
	}
}

// handoverController counts the requests for a handover, and gives each the same response.
type handoverController struct {
	code     errcode.Code
	requests int
}

func (c *handoverController) Do(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	if protocol.RequestsHandover(&req.(*kmsg.AlterPartitionRequest).Topics[0].Partitions[0]) {
		c.requests++
	}
	partitions := []kmsg.AlterPartitionResponseTopicPartition{{ErrorCode: int16(c.code)}}
	return &kmsg.AlterPartitionResponse{Topics: []kmsg.AlterPartitionResponseTopic{{Partitions: partitions}}}, nil
}

func TestCorruptLeaderStaysInAnISROfTheMinimumSize(t *testing.T) {
	for name, test := range map[string]struct {
		corrupt  func(*pair, *testing.T)
		response errcode.Code
		leaves   bool
	}{
		"needs a copy":                     {(*pair).corruptBeyondRangeRepair, errcode.NewLeaderElected, false},
		"needs a copy, earlier controller": {(*pair).corruptBeyondRangeRepair, errcode.InvalidRequest, false},
		"stalled":                          {(*pair).corruptUnreplicated, errcode.NewLeaderElected, false},
		"stalled, no successor":            {(*pair).corruptUnreplicated, errcode.EligibleLeadersNotAvailable, true},
		"stalled, earlier controller":      {(*pair).corruptUnreplicated, errcode.InvalidRequest, true},
	} {
		t.Run(name, func(t *testing.T) {
			w, controller := newPair(t), &handoverController{code: test.response}
			w.follower.ps.controller = controller
			w.publish(elect("orders", 0, self), topicConfig("orders", "min.insync.replicas", "3"))
			test.corrupt(w, t)
			if w.maybeRepair(t); controller.requests != 1 || (w.home(t) == kafka.DirectoryLost) != test.leaves {
				t.Fatalf("got %d requests for a handover, and directory %s", controller.requests, w.home(t))
			}
			if test.response == errcode.NewLeaderElected {
				w.publish(elect("orders", 0, other))
				w.sync(t)
				w.repairs.repairAll(t.Context())
				w.checkLogsMatch(t)
			}
		})
	}
}

func TestCopyOutlastsAPreferredElection(t *testing.T) {
	w, controller := newPair(t), &handoverController{code: errcode.NewLeaderElected}
	p, ps := w.replica(t), w.follower.ps
	ps.controller = controller
	w.publish(elect("orders", 0, self), topicConfig("orders", "min.insync.replicas", "3"))
	w.corruptBeyondRangeRepair(t)
	w.maybeRepair(t)
	w.publish(elect("orders", 0, other))
	w.openRepair(t, core.CopyAsConsumer).Close()
	w.publish(elect("orders", 0, self))
	w.maybeRepair(t) // It is too early for another handover.
	*w.repairs.backoffs[p].resignedMs -= minResignationIntervalMs
	if w.maybeRepair(t); controller.requests != 2 || !ps.dirs.Moves.Repairing(p.name) {
		t.Fatalf("got %d requests for a handover, and the copy exists: %t", controller.requests, ps.dirs.Moves.Repairing(p.name))
	}
	w.publish(elect("orders", 0, other))
	w.sync(t)
	w.maybeRepair(t)
	w.checkLogsMatch(t)
}

func TestLeaderThatNeedsACopyLeavesTheISRUntilItIsRepaired(t *testing.T) {
	w := newPair(t)
	w.publish(elect("orders", 0, self), topicConfig("orders", "min.insync.replicas", "2"))
	w.corruptBeyondRangeRepair(t)
	if w.maybeRepair(t); w.home(t) != kafka.DirectoryLost {
		t.Fatal("the leader has not resigned")
	}
	w.publish(placed(kafka.DirectoryLost, other))
	w.sync(t)
	w.repairs.repairAll(t.Context())
	w.checkLogsMatch(t)
	if w.repairs.repairAll(t.Context()); w.home(t) != directory {
		t.Errorf("the repaired replica is assigned to directory %s", w.home(t))
	}
}

// corruptUnreplicated appends a batch to the second broker, which must be the leader, and corrupts it before any follower has it.
func (w *pair) corruptUnreplicated(t *testing.T) {
	w.follower.mustProduce("orders", 10)
	w.corruptBatch(t, 65, 70, 0xff, 0xff)
	p := w.replica(t)
	w.follower.ps.ServeRangeRead(repair.NewRangeRead(p.topicID, p.name, 60, 1000)) // This is a follower's report.
	w.follower.ps.repairer.RepairAll(t.Context())
}

func TestLeaderResignsForAnUnreplicatedCorruptBatch(t *testing.T) {
	w := newPair(t)
	w.publish(elect("orders", 0, self))
	w.corruptUnreplicated(t)
	if w.maybeRepair(t); w.home(t) != kafka.DirectoryLost {
		t.Fatal("the leader has not resigned")
	}
	w.publish(placed(kafka.DirectoryLost, other))
	w.sync(t)
	w.checkLogsMatch(t)
}
