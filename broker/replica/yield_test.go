package replica

import (
	"context"
	"testing"
	"time"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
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

// TestCorruptLeaderYields checks that a leader with a corrupt log transfers leadership to a replica that can read everything, and is then repaired
// from that replica.
func TestCorruptLeaderYields(t *testing.T) {
	w := newPair(t)
	p := w.replica(t)
	w.publish(elect("orders", 0, self))
	w.corruptBatch(t, 15, 70, 0xff, 0xff) // not detectable from the batch header
	ctx, deposed := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		_, err := p.Yield(ctx, 15)
		ended <- err
	}()
	for deadline := time.Now().Add(testTimeout); w.home(t) != kafka.DirectoryLost; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the replica was not assigned to the lost directory")
		}
	}
	w.publish(placed(kafka.DirectoryLost, other))
	deposed()
	if err := <-ended; err == nil {
		t.Error("Yield returned no error although leadership moved")
	}
	w.repairs.repairAll(t.Context())
	w.checkLogsMatch(t)
	w.repairs.repairAll(t.Context())
	if dir := w.home(t); dir != directory {
		t.Errorf("the repaired replica is assigned to directory %s", dir)
	}
}

// TestCorruptLeaderWithoutReplacement covers the cases in which no other replica can read the records or the other replicas are gone.
func TestCorruptLeaderWithoutReplacement(t *testing.T) {
	w := newPair(t)
	p := w.replica(t)
	w.publish(elect("orders", 0, self))
	if _, err := p.Yield(t.Context(), 15); err == nil {
		t.Error("Yield succeeded for an intact log")
	}
	w.corruptBatch(t, 15, 70, 0xff, 0xff)
	where, err := w.leader.ps.known(p.name).Log().Locate(35)
	if err != nil {
		t.Fatal(err)
	}
	w.overwriteIn(t, w.leader, where.File, where.Position+70, 0xff, 0xff)
	if _, err := p.Yield(t.Context(), 15); err == nil {
		t.Error("Yield did not wait for the unreachable third replica")
	}
	w.publish(isr("orders", 0, other, self))
	if next, err := p.Yield(t.Context(), 15); next != 20 || err != nil {
		t.Errorf("got next readable offset %d, %v; want 20", next, err)
	}
	w.publish(placed(kafka.DirectoryLost, kafka.NoLeader))
	w.repairs.repairAll(t.Context())
	if dir := w.home(t); dir != directory {
		t.Errorf("the partition has no leader, but the replica is assigned to directory %s", dir)
	}
	if _, err := p.Yield(t.Context(), 15); errcode.CodeOf(err) != errcode.NotLeaderOrFollower {
		t.Errorf("Yield on a non-leader returned %v, want NOT_LEADER_OR_FOLLOWER", err)
	}
}
