package replica

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/logdirs"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	recorded "kvorum/metadatalog/losses"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
	"kvorum/protocol/loss"
)

// renewals stands in for the broker's lifecycle. Every loss requires a registration as the incarnation renewedID.
type renewals struct {
	losses    []storage.Loss
	interim   bool
	unflushed []string
}

var renewedID = kafka.UUID{0xee}

func (r *renewals) Lost(_ kafka.TopicPartition, loss storage.Loss) { r.losses = append(r.losses, loss) }

func (r *renewals) Interim(im *image.Image) bool { return r.interim && !r.Registered(im) }

func (r *renewals) MayHaveLost(topic string) bool { return slices.Contains(r.unflushed, topic) }

func (r *renewals) Unflushed(topics []string) { r.unflushed = append(r.unflushed, topics...) }

func (*renewals) Registered(im *image.Image) bool { return im.Broker(self).IncarnationID == renewedID }

func TestRecordsThatOnlyAnIncompleteLogHasAreSetAside(t *testing.T) {
	w := newWorld(t)
	w.createLocalTopic("a", 1)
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
	w.recordLosses()
	if all := w.ps.TruncationGuard().List(); len(all) != 1 || !all[0].Committed || all[0].StartOffset != 4 || all[0].EndOffset != 6 {
		t.Errorf("set aside: %+v, want the committed offsets 4 to 6", all)
	}
}

func TestIncompleteLogReportsItsGapAndKeepsALossThatNoControllerHas(t *testing.T) {
	for _, cause := range []loss.Cause{loss.SkippedRecords, loss.IncompleteLog, loss.UnacceptedGap} {
		w := newWorld(t)
		w.createLocalTopic("a", 1)
		for range 3 {
			w.mustProduce("a", 2)
		}
		p := w.ps.known(tp("a", 0))
		if err := p.Log().MarkGap(2); err != nil {
			t.Fatal(err)
		}
		if end, err := p.LogEnd(); err != nil || end.Last.Offset != 2 || end.Gap == nil || *end.Gap != (loss.Gap{From: 2, End: 6, Committed: 6}) {
			t.Errorf("the log reports %+v with the gap %+v, %v", end, end.Gap, err)
		}
		entry := p.lossFrom(cause, 2)
		w.publish(recorded.Table.Put(entry.Key, entry).Record, elect("a", 0, self))
		kept := w.ps.Ledger().Kept()
		keeps := len(kept) == 1 && kept[0].Cause == loss.IncompleteLog && kept[0].From == 2
		if _, incomplete := p.Log().Gap(); incomplete || keeps != (cause == loss.SkippedRecords) {
			t.Errorf("with a recorded %s, the leader keeps %+v, and has a gap: %t", cause, kept, incomplete)
		}
	}
}

func TestIncompleteFollowerServesNoConsumer(t *testing.T) {
	w := newWorld(t)
	w.createLocalTopic("a", 1)
	w.mustProduce("a", 6)
	w.publish(elect("a", 0, kafka.NoLeader))
	read := func() error {
		results := w.fetch(FetchOptions{Replica: Consumer, MaxBytes: 1 << 20, AllowFollower: true}, from("a", 0, 0))
		ReleaseAll(results)
		return results[0].Err
	}
	if err := read(); err != nil {
		t.Fatalf("a complete follower returned %v", err)
	}
	if err := w.ps.known(tp("a", 0)).Log().MarkGap(2); err != nil {
		t.Fatal(err)
	}
	if err := read(); errcode.CodeOf(err) != errcode.NotLeaderOrFollower {
		t.Errorf("an incomplete follower returned %v", err)
	}
}

func TestAnInterimLeaderAcceptsNoRecordsThatAFollowerMayHave(t *testing.T) {
	for name, prove := range map[string]func(*world){
		"the last follower fetches": func(w *world) { w.follow(third, from("a", 0, 0)) },
		"a new leader epoch starts": func(w *world) {
			w.publish(&record.PartitionChangeRecord{TopicID: topicID("a"), Leader: self, LeaderRecoveryState: -1})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.ps.incarnations = &renewals{interim: true}
			w.publish(topic("a"), partition("a", 0, self, other, third))
			w.follow(other, from("a", 0, 0))
			ahead := from("a", 0, 2)
			ahead.LeaderEpoch, ahead.LastEpoch = 0, 0
			wantCode(t, w.follow(third, ahead).Err, errcode.NotLeaderOrFollower)
			wantCode(t, w.produce(ProduceOptions{Acks: 1}, "a", 1).Err, errcode.NotEnoughReplicas)
			prove(w)
			wantCode(t, w.produce(ProduceOptions{Acks: 1}, "a", 1).Err, errcode.None)
		})
	}
}

func TestATopicThatOptsOutIsRecordedBeforeItsConfigApplies(t *testing.T) {
	w, lifecycle := newWorld(t), new(renewals)
	w.ps.incarnations = lifecycle
	w.publish(topic("a"), partition("a", 0, self), topic("b"), partition("b", 0, self))
	w.publish(topicConfig("b", "flush.ms", "1000"))
	w.publish(topic("c"), topicConfig("c", "kvorum.flush.before.ack", "false"), partition("c", 0, self))
	if got := slices.Compact(slices.Sorted(slices.Values(lifecycle.unflushed))); !slices.Equal(got, []string{"b", "c"}) {
		t.Errorf("the unflushed topics are %v, want b and c", got)
	}
}

func TestLeaderMissingFollowerRecordsGoesOffline(t *testing.T) {
	w, lifecycle := newWorld(t), new(renewals)
	w.ps.incarnations = lifecycle
	w.publish(topic("a"), partition("a", 0, self, other))
	w.mustProduce("a", 3) // These records take the offsets of lost ones.

	in := from("a", 0, 2)
	in.LeaderEpoch, in.LastEpoch = 0, 0
	r := w.follow(other, in)
	wantCode(t, r.Err, errcode.KafkaStorageError)
	if r.Diverging != noDivergence {
		t.Errorf("the follower is told to truncate at %v", r.Diverging)
	}
	wantCode(t, w.produce(ProduceOptions{Acks: 1}, "a", 1).Err, errcode.KafkaStorageError)

	w.recordLosses() // A broker that is shutting down still records the loss.
	if len(lifecycle.losses) != 1 || !lifecycle.losses[0].Running {
		t.Fatalf("recorded losses: %v", lifecycle.losses)
	}

	p := w.ps.known(tp("a", 0))
	w.publish(isr("a", 0, other), elect("a", 0, other))
	if _, follows := p.NextFetch(); follows || !w.ps.LossProblems()[0].Fails() {
		t.Fatal("the replica is online before the broker has registered again")
	}

	w.publish(&record.RegisterBrokerRecord{BrokerID: self, BrokerEpoch: 50, IncarnationID: renewedID})
	if q, follows := p.NextFetch(); !follows || q.Offset != 0 {
		t.Fatalf("follows %t from offset %d, want a fetch of the whole partition", follows, q.Offset)
	}
	w.publish(isr("a", 0, other, self))
	if found := w.ps.LossProblems(); len(found) != 1 || found[0].Fails() || !strings.Contains(found[0].Remedy, "partitions strays") {
		t.Errorf("the retained log is not reported: %+v", found)
	}
}

func TestFollowerThatRestartsAtTheLogStartProvesNoLoss(t *testing.T) {
	w := newWorld(t)
	w.publish(topic("a"), partition("a", 0, self, other), isr("a", 0, self))
	w.mustProduce("a", 3)
	if _, err := w.led("a").Log().Deletions().DeleteRecordsTo(3); err != nil {
		t.Fatal(err)
	}
	wantCode(t, w.follow(other, from("a", 0, 0)).Err, errcode.OffsetOutOfRange)
	in := from("a", 0, 3)
	in.LeaderEpoch, in.LastEpoch = 0, 0 // A follower that is killed after the restart finds its old leader epochs.
	if r := w.follow(other, in); r.Err != nil {
		t.Error(r.Err)
	}
}

// recordLosses does the pending work of runLosses.
func (w *world) recordLosses() {
	stopped, cancel := context.WithCancel(w.t.Context())
	cancel()
	w.ps.runLosses(stopped)
}

func TestAReopenedLogThatLostRecordsIsNotServed(t *testing.T) {
	w, lifecycle := newWorld(t), new(renewals)
	w.ps.incarnations = lifecycle
	w.createLocalTopic("a", 1)
	w.mustProduce("a", 3)
	old := w.led("a").Log()
	if err := w.fs.Remove(w.fs.PathJoin(old.Dir(), "00000000000000000000.log")); err != nil {
		t.Fatal(err)
	}
	w.reopen(w.led("a"))
	wantCode(t, w.fetch(consume(0), from("a", 0, 0))[0].Err, errcode.KafkaStorageError)
	wantCode(t, w.produce(ProduceOptions{Acks: 1}, "a", 1).Err, errcode.KafkaStorageError)
	w.recordLosses()
	if len(lifecycle.losses) != 1 || !lifecycle.losses[0].Running {
		t.Errorf("recorded losses: %v", lifecycle.losses)
	}
}

func TestAnIncompleteFutureLogEndsTheMove(t *testing.T) {
	target := logdirs.Directory{Path: "/more", ID: kafka.DirectoryID{9}}
	w := newMultiDirWorld(t, target)
	w.createLocalTopic("a", 1)
	w.mustProduce("a", 3)
	p := w.led("a")
	if err := w.dirs.Moves.Begin(p.name, target.ID); err != nil {
		t.Fatal(err)
	}
	future, err := w.dirs.Moves.Future(p.name)
	if err == nil {
		err = future.MarkGap(0)
	}
	if err != nil {
		t.Fatal(err)
	}
	p.rebuild.ResumeMove()
	_, done, err := p.rebuild.Swap(w.ps.rebuilder.Moves()[0])
	if _, moving := w.dirs.Moves.FutureIn(p.name); done || moving || !errors.Is(err, logdirs.ErrNoLog) {
		t.Errorf("done %t, still moving %t, error %v; want the move to fail", done, moving, err)
	}
}

func TestAStoppedPartitionTakesNoRole(t *testing.T) {
	w := newWorld(t)
	w.createLocalTopic("a", 1)
	p := w.led("a")
	a := p.pendingIn(w.image, nil).assignment
	next := *a.state
	next.LeaderEpoch++
	a.state = &next
	var stopping sync.WaitGroup
	stopping.Go(func() { p.end(p.errHeld()) })
	p.applyRole(a, w.ps.coreState(a, w.image, 1)) // The race detector checks this call.
	stopping.Wait()
	p.applyRole(a, w.ps.coreState(a, w.image, 1))
	if epoch, leads := p.LeaderEpoch(); leads || epoch != kafka.NoEpoch {
		t.Errorf("the stopped partition has leader epoch %d, leads %t", epoch, leads)
	}
}

// newCheckpointWorld has loss detection and a topic "a" of five partitions whose records are in the checkpoints. It counts
// the later writes of the recovery point checkpoint.
func newCheckpointWorld(t *testing.T) (*world, *atomic.Int32) {
	w, writes := newWorld(t), new(atomic.Int32)
	w.lost = func(p kafka.TopicPartition, loss storage.Loss) { t.Errorf("%s: %s", p, loss.Reason) }
	w.createLocalTopic("a", 5)
	for _, p := range w.ps.Hosted() {
		if _, err := p.Log().AppendLeader(someRecords(1), 0, storage.AppendOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	w.fs = errorfs.Wrap(w.fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpRename && strings.Contains(op.Path, checkpoint.RecoveryPoint) {
			writes.Add(1)
		}
		return nil
	}))
	w.restart(w.image)
	w.openAll()
	return w, writes
}

func (w *world) openAll() {
	for _, p := range w.ps.Hosted() {
		p.ensureOpen()
	}
}

func TestLogsOfARecreatedTopicAreRenamedTogether(t *testing.T) {
	w, writes := newCheckpointWorld(t)
	id := topicID("recreated")
	records := []record.Record{&record.RemoveTopicRecord{TopicID: topicID("a")}, &record.TopicRecord{Name: "a", TopicID: id}}
	for i := range 5 {
		records = append(records, partition("recreated", i, self))
	}
	d := image.NewDelta(w.image)
	for _, r := range records {
		if err := d.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	w.restart(d.Apply(image.Position{Offset: w.image.At().Offset + kafka.Offset(len(records))}))
	w.openAll()
	if l := w.led("a").Log(); l.TopicID() != id || l.LogEnd() != 0 || writes.Load() != 2 {
		t.Errorf("topic ID %s, log end %d, %d checkpoint writes; want one for the shutdown and one for the strays", l.TopicID(), l.LogEnd(), writes.Load())
	}
}

func TestVanishedLogsAreDroppedTogether(t *testing.T) {
	w, writes := newCheckpointWorld(t)
	w.ps.incarnations = new(renewals)
	for _, p := range w.ps.Hosted() {
		if err := w.fs.RemoveAll(p.Log().Dir()); err != nil {
			t.Fatal(err)
		}
		w.ps.Vanished(p.name)
	}
	w.recordLosses()
	w.publish(&record.RegisterBrokerRecord{BrokerID: self, BrokerEpoch: 50, IncarnationID: renewedID})
	if offset := w.mustProduce("a", 1); offset != 0 || writes.Load() != 1 {
		t.Errorf("produced at offset %d after %d checkpoint writes, want 0 and 1", offset, writes.Load())
	}
}
