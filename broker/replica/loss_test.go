package replica

import (
	"context"
	"strings"
	"testing"

	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errors"
)

// renewals stands in for the broker's lifecycle. Every loss requires a registration as the incarnation renewedID.
type renewals struct{ losses []storage.Loss }

var renewedID = kafka.UUID{0xee}

func (r *renewals) Lost(_ kafka.TopicPartition, loss storage.Loss) { r.losses = append(r.losses, loss) }

func (*renewals) Registered(im *image.Image) bool { return im.Broker(self).IncarnationID == renewedID }

func TestRecordsThatOnlyAnIncompleteLogHasAreSetAside(t *testing.T) {
	w := newWorld(t)
	w.alone("a", 1)
	for range 3 {
		w.mustProduce("a", 2)
	}
	p := w.ps.known(tp("a", 0))
	if err := p.Log().MarkGap(0); err != nil {
		t.Fatal(err)
	}
	w.ps.losses.set(p, storage.Loss{}, lossRecovering)
	if end, err := p.LogEnd(); err != nil || end.Last.Epoch != kafka.NoEpoch || end.HighWatermark != 0 {
		t.Errorf("a log without its first records reports %+v, %v", end, err)
	}

	// The new leader has only the first four of the six committed records.
	w.publish(&record.PartitionChangeRecord{
		TopicID: topicID("a"), Leader: other, Replicas: []kafka.BrokerID{self, other}, ISR: []kafka.BrokerID{other},
		Directories: []kafka.DirectoryID{directory, directoryOf(other)}, LeaderRecoveryState: -1,
	})
	if _, err := p.Log().AppendLeader(someRecords(4), 0, storage.AppendOptions{}); err != nil {
		t.Fatal(err)
	}
	w.publish(isr("a", 0, other, self))
	stopped, cancel := context.WithCancel(t.Context())
	cancel()
	w.ps.runLosses(stopped)
	if all := w.ps.Backstop().List(); len(all) != 1 || !all[0].Committed || all[0].StartOffset != 4 || all[0].EndOffset != 6 {
		t.Errorf("set aside: %+v, want the committed offsets 4 to 6", all)
	}
}

func TestALeaderThatLacksItsFollowersRecordsGivesUp(t *testing.T) {
	w, lifecycle := newWorld(t), new(renewals)
	w.ps.incarnations = lifecycle
	w.publish(topic("a"), partition("a", 0, self, other))
	w.mustProduce("a", 3) // These records take the offsets of lost ones.

	in := from("a", 0, 2)
	in.LeaderEpoch, in.LastEpoch = 0, 0
	r := w.follow(other, in)
	wantCode(t, r.Err, errors.KafkaStorageError)
	if r.Diverging != noDivergence {
		t.Errorf("the follower is told to truncate at %v", r.Diverging)
	}
	wantCode(t, w.produce(ProduceOptions{Acks: 1}, "a", 1).Err, errors.KafkaStorageError)

	stopped, cancel := context.WithCancel(t.Context())
	cancel()
	w.ps.runLosses(stopped) // A broker that is shutting down still records the loss.
	if len(lifecycle.losses) != 1 || !lifecycle.losses[0].Running {
		t.Fatalf("recorded losses: %v", lifecycle.losses)
	}

	p := w.ps.known(tp("a", 0))
	w.publish(isr("a", 0, other), elect("a", 0, other))
	if _, follows := p.asks(); follows || w.ps.LossProblems()[0].Warning {
		t.Fatal("the replica is online before the broker has registered again")
	}

	w.publish(&record.RegisterBrokerRecord{BrokerID: self, BrokerEpoch: 50, IncarnationID: renewedID})
	if q, follows := p.asks(); !follows || q.Offset != 0 {
		t.Fatalf("follows %t from offset %d, want a fetch of the whole partition", follows, q.Offset)
	}
	w.publish(isr("a", 0, other, self))
	if found := w.ps.LossProblems(); len(found) != 1 || !found[0].Warning || !strings.Contains(found[0].Remedy, "-stray") {
		t.Errorf("the retained log is not reported: %+v", found)
	}
}
