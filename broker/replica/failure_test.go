package replica

import (
	"errors"
	"testing"

	"kvorum/broker/storage"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// reopen takes a log offline and replaces it, as the log directories do after a lack of disk space.
func (w *world) reopen(p *Partition) {
	w.t.Helper()
	old := p.Log()
	old.Fail(errors.New("no space left"))
	if code := errcode.CodeOf(p.CheckOnline()); code != errcode.KafkaStorageError {
		w.t.Fatalf("an offline log reports %v", code)
	}
	l, err := storage.Open(storage.Options{
		Partition: old.Partition(), TopicID: old.TopicID(), Dir: old.Dir(), Files: storage.NewFiles(w.fs, openFiles), Config: old.Config(),
		HighWatermark: old.HighWatermark(), DetectLoss: true,
	})
	if err != nil {
		w.t.Fatal(err)
	}
	w.ps.Reopened(l)
}

func TestReopenedLeaderKeepsAnEpochWithoutRecords(t *testing.T) {
	w := newWorld(t)
	w.createLocalTopic("a", 1)
	w.mustProduce("a", 3)
	w.publish(elect("a", 0, self))
	p := w.led("a")
	w.reopen(p)
	if epoch, err := p.Log().Epochs().Latest(), p.CheckOnline(); epoch != 1 || err != nil {
		t.Errorf("got the epoch %d and the error %v", epoch, err)
	}
}

// Publish stores an image before it applies the roles, and a log can be reopened in between.
func TestReopenedLeaderDoesNotAppendInAnotherBrokersEpoch(t *testing.T) {
	w := newWorld(t)
	w.publish(topic("a"), partition("a", 0, self, other))
	w.mustProduce("a", 3)
	election, d := elect("a", 0, other), image.NewDelta(w.image)
	if err := d.Replay(election); err != nil {
		t.Fatal(err)
	}
	w.ps.image.Store(d.Apply(image.Position{Offset: w.image.At().Offset + 1}))
	p := w.led("a")
	w.reopen(p)
	wantCode(t, w.produce(ProduceOptions{Acks: 1}, "a", 1).Err, errcode.NotLeaderOrFollower)
	w.publish(election)
	if q, follows := p.NextFetch(); !follows || q.Offset != 3 {
		t.Errorf("follows %t from offset %d", follows, q.Offset)
	}
}
