package replica

import (
	"errors"
	"testing"

	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// TestLeaderResignsIfCorruptionHidesAFollowersEpochEnd corrupts the last batch of an epoch, which no other replica knows to be committed.
func TestLeaderResignsIfCorruptionHidesAFollowersEpochEnd(t *testing.T) {
	w := newPair(t)
	w.leader.mustProduce("orders", 10)
	w.sync(t)
	w.publish(elect("orders", 0, self))
	w.follower.mustProduce("orders", 10)
	w.corruptBatch(t, 65, 16, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff) // Neither the CRC nor the content identifies the batch.
	old := w.replica(t).Log()
	old.Fail(errors.New("killed"))
	l, err := storage.Open(storage.Options{
		Partition: old.Partition(), TopicID: old.TopicID(), Dir: old.Dir(), Files: storage.NewFiles(w.follower.fs, openFiles), Config: old.Config(),
		NoLostWrites: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	w.follower.ps.Reopened(l)
	w.follower.ps.repairer.RepairAll(t.Context())
	if w.maybeRepair(t); w.home(t) == kafka.DirectoryLost {
		t.Fatal("the leader has resigned although it blocks no follower")
	}
	in := from("orders", 0, 70)
	in.LastEpoch = 0
	wantCode(t, w.follower.follow(other, in).Err, errcode.KafkaStorageError)
	if w.maybeRepair(t); w.home(t) != kafka.DirectoryLost {
		t.Error("the leader has not resigned")
	}
}
