package tiered

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/tasks"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
)

// This file, bucket.go and metadata.go provide what the tasks of broker/remote/tasks use. Each call that blocks in a broker pauses the running task
// before and after it takes effect.

// errInjected is the error of a request that a fault has made fail.
var errInjected = errors.New("injected failure")

// newTasks returns the task state of a process that starts. The batches are small, so that a deletion often takes several tasks.
func (b *broker) newTasks() *tasks.Partition {
	return tasks.NewPartition(&tasks.Runner{
		Self: b.id, Catalogs: catalogClient{b}, Bucket: bucketClient{b}, Confirm: b.confirmExpiry, DeleteLocal: b.deleteVerified,
		Confirmed: func() bool { return b.w.Now-b.confirmedMs < sessionMs/2 },
		CountCopy: func(string, int64, bool) {},

		DeleteBatch: 3, ReleaseBatch: 3, SettleTime: 5 * stepMs * time.Millisecond,

		Now: func() time.Time { return time.UnixMilli(b.clock()) },
		// Each simulated wait has a timeout of its own, which counts steps.
		WithTimeout: func(ctx context.Context, _ time.Duration) (context.Context, context.CancelFunc) {
			return ctx, func() {}
		},
		Random: b.w.segmentIDs, Logger: slog.New(slog.DiscardHandler),
	}, core.Partition{}, hostedReplica{b})
}

// poll starts the tasks that have work, and cancels a copy that must not continue.
func (b *broker) poll() {
	v, ok := b.remote.Survey()
	if !ok {
		b.w.must(b.log.Err())
	}
	if t := b.tasks[copyTask]; t != nil && tasks.CancelsCopy(v.Leads, v.Config) {
		t.cancel()
	}
	for kind := range tasks.Kinds {
		if v.Wanted[kind] && b.tasks[kind] == nil {
			b.startTask(taskKind(kind), func(t *task) { b.checkResult(b.remote.Run(t.ctx, kind)) })
		}
	}
}

// checkResult ends the run if a task has failed for a reason that no fault explains.
func (b *broker) checkResult(err error) {
	for _, expected := range []error{errInjected, tasks.ErrNoWork, tasks.ErrPostponed, storage.ErrSegmentGone} {
		if errors.Is(err, expected) {
			return
		}
	}
	b.w.must(err)
}

// confirmExpiry implements tasks.Runner.Confirm. The task reads the replica's state before its next pause, so it acts on the metadata that is noted here.
func (b *broker) confirmExpiry(context.Context) (nowMs int64, err error) {
	t := b.w.running
	if !b.confirm(t) {
		return 0, errInjected
	}
	t.confirmed = new(b.image)
	return b.w.Now, nil
}

// deleteVerified implements tasks.Runner.DeleteLocal.
func (b *broker) deleteVerified(_ kafka.TopicPartition, l *storage.Log, verified kafka.EpochOffset) {
	b.w.running.pause()
	b.deleteLocal(func() ([]string, error) { return l.Tiering().DeleteVerified(verified, b.clock(), b.w.Chance(2)) })
}

// hostedReplica implements tasks.Replica.
type hostedReplica struct{ *broker }

func (b hostedReplica) Log() *storage.Log                      { return b.log }
func (b hostedReplica) LeaderEpoch() (kafka.LeaderEpoch, bool) { return b.image.epoch, b.leads() }
func (b hostedReplica) KvorumReplicas() []kafka.BrokerID       { return []kafka.BrokerID{0, 1, 2} }

func (b hostedReplica) Peers(context.Context) []core.Peer {
	b.w.running.pause()
	return b.peers()
}

func (b hostedReplica) AdvanceLogStart(epoch kafka.LeaderEpoch, to kafka.Offset) error {
	w, t := b.w, b.w.running
	if t.confirmed != nil {
		w.oracle.confirmedExpiry(b.broker, b.log.LogStart(), to)
	}
	t.pause()
	if !b.leads() || b.image.epoch != epoch {
		return errInjected
	}
	if from := b.log.LogStart(); to > from {
		w.Tracef("broker %d raises the log start offset from %d to %d", b.id, from, to)
		w.Event("log start raised")
	}
	w.must(b.log.Deletions().AdvanceDurably(to))
	t.pause()
	return nil
}

// observeRecord informs the oracle of a record that a task is about to send, and counts its events.
func (b *broker) observeRecord(t *task, s core.Segment) {
	w := b.w
	switch {
	case s.State == core.CopyStarted:
		w.Event("copy started")
		w.oracle.checkCopy(b, s)
	case s.State == core.CopyFinished && w.controller.image.leader != b.id:
		w.Event("deposed leader uploaded")
	case s.State == core.DeleteStarted && t.confirmed != nil:
		b.observeExpiry(t, s)
	}
}

// observeExpiry handles the start of a deletion that a controller has confirmed.
func (b *broker) observeExpiry(t *task, s core.Segment) {
	w, im := b.w, t.confirmed
	w.Tracef("broker %d of epoch %d deletes %s", b.id, im.epoch, describeSegment(s))
	switch listed, ok := b.catalog.Segment(s.ID); {
	case tasks.ModeOf(im.config) == core.Discarding:
		w.Event("segments discarded")
	case im.leader == b.id && w.controller.image.leader != b.id:
		w.Event("deposed leader expired segments")
	case !ok || s.Last < b.log.LogStart():
	case listed.State == core.CopyStarted:
		w.Event("abandoned copy deleted")
	case b.defective[s.ID]:
		w.Event("defective copy deleted")
	}
}
