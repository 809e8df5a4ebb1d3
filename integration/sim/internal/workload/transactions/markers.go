package transactions

import (
	"slices"

	logcore "kvorum/broker/coordinator/statelog/core"
	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/integration/sim/internal/cluster"
	"kvorum/integration/sim/internal/coordinator"
	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// markerTask tracks a transaction's markers until every partition has one and the coordinator has recorded the completion.
type markerTask struct {
	txncore.Markers
	left       []*pendingMarker // partitions that still need a marker
	completing bool
}

// pendingMarker is a marker that has yet to be written to a partition.
type pendingMarker struct {
	name kafka.TopicPartition
	network.Call
}

// do accepts a task from the core.
func (d *txnCoordinator) do(task any) {
	switch task := task.(type) {
	case txncore.Markers:
		e := &markerTask{Markers: task}
		for _, name := range task.Partitions {
			e.left = append(e.left, &pendingMarker{name: name})
		}
		d.markerTasks = append(d.markerTasks, e)
	case txncore.Abort:
		task.Fresh = d.b.w.newID()
		d.queue = append(d.queue, &logcore.Request{Event: task, From: coordinator.Caller(func(any, errcode.Code) {})})
	}
}

// deliver advances one of the marker tasks.
func (d *txnCoordinator) deliver() {
	if len(d.markerTasks) == 0 {
		return
	}
	rnd := d.b.w.rnd
	e := d.markerTasks[rnd.IntN(len(d.markerTasks))]
	if len(e.left) == 0 {
		d.finish(e)
		return
	}
	p := e.left[rnd.IntN(len(e.left))]
	if p.Busy(d.b.w.Now) {
		return
	}
	leader, exists := kafka.NoLeader, d.b.Unconfirmed
	if state := cluster.PartitionIn(d.b.Image(), p.name); state != nil {
		leader, exists = state.Leader, true
	}
	switch {
	case !txncore.NeedsMarker(leader, exists):
		e.drop(p)
	case leader == kafka.NoLeader:
		d.b.w.Event("marker without a leader")
	default:
		d.sendMarker(e, p, d.b.w.brokers[leader])
	}
}

func (e *markerTask) drop(p *pendingMarker) {
	for i := range e.left {
		if e.left[i] == p {
			e.left = append(e.left[:i], e.left[i+1:]...)
			return
		}
	}
}

// finish reports to the core that all markers are written, and retries until the completion is recorded.
func (d *txnCoordinator) finish(e *markerTask) {
	if e.completing {
		return
	}
	e.completing = true
	done := txncore.Marked{Markers: e.Markers}
	d.queue = append(d.queue, &logcore.Request{Event: done, From: coordinator.Caller(func(_ any, code errcode.Code) {
		if e.completing = false; code != errcode.None {
			return
		}
		for i := range d.markerTasks {
			if d.markerTasks[i] == e {
				d.markerTasks = append(d.markerTasks[:i], d.markerTasks[i+1:]...)
				return
			}
		}
	})})
}

// sendMarker sends a marker and occasionally a delayed duplicate.
func (d *txnCoordinator) sendMarker(e *markerTask, p *pendingMarker, to *broker) {
	w := d.b.w
	m := marker{batch.EndTxn{
		ProducerID: e.Producer.ID, ProducerEpoch: e.Producer.Epoch, Commit: e.Commit, CoordinatorEpoch: int32(d.log.Epoch),
	}, e.Version}
	call, instance := p.Begin(w.Now), to.Starts
	// Before version 2, a marker cannot be distinguished from a marker of the next transaction, so a coordinator that times out closes the connection.
	over := func() bool { return m.version < 2 && (p.Superseded(call) || d.b.coordinator != d) }
	w.Net.Send(d.b.Node(), to.Node(), func() {
		if over() {
			return
		}
		to.mark(p.name, m, func(err error) {
			if to.Starts != instance {
				return
			}
			if slices.Contains(e.left, p) { // otherwise a retry was accepted, and the producer may have moved on
				d.checkMarkerAccepted(to, p.name, m, err)
			}
			w.Net.Send(to.Node(), d.b.Node(), func() {
				if d.b.coordinator == d && p.Done(call) && txncore.MarkerDone(errcode.CodeOf(err)) {
					e.drop(p)
				}
			})
		})
	})
	if w.rnd.IntN(6) == 0 {
		w.comesLate(p.name, func(to *broker) { w.markLate(to, p.name, m) })
	}
}

// markLate delivers a delayed duplicate marker. Before version 2, it delivers the marker only if a later coordinator has written its own, because the
// leader can then reject it by its coordinator epoch.
func (w *Workload) markLate(to *broker, name kafka.TopicPartition, m marker) {
	if u := w.ledger.writers[writerKey{name, m.ProducerID}]; m.version < 2 && (u == nil || u.coordinator <= m.CoordinatorEpoch) {
		return
	}
	to.mark(name, m, func(err error) {
		switch errcode.CodeOf(err) {
		case errcode.InvalidProducerEpoch:
			w.Event("late marker rejected")
		case errcode.TransactionCoordinatorFenced:
			w.Event("late marker of a fenced coordinator")
		}
	})
}

// checkMarkerAccepted checks that a leader does not reject the current coordinator's marker. The coordinator would have to retry forever or leave the
// transaction open.
func (d *txnCoordinator) checkMarkerAccepted(by *broker, name kafka.TopicPartition, m marker, err error) {
	switch errcode.CodeOf(err) {
	case errcode.InvalidProducerEpoch, errcode.TransactionCoordinatorFenced, errcode.InvalidTxnState, errcode.CorruptMessage:
		if q := by.Replica(name); d.b.coordinator == d && !d.log.Deposed() && q != nil && !q.Deposed() {
			d.b.w.Failf("MarkersAreAccepted", "marker with epoch %d for producer %d from coordinator epoch %d failed with %v on broker %d for %s",
				m.ProducerEpoch, m.ProducerID, d.log.Epoch, err, by.ID, name)
		}
	}
}

// marker is a transaction marker for one partition (WriteTxnMarkers).
type marker struct {
	batch.EndTxn
	version int16
}

// mark writes a marker to a partition that the broker leads. For __consumer_offsets, it passes the marker to the group coordinator.
func (b *broker) mark(name kafka.TopicPartition, m marker, respond func(error)) {
	q := b.Replica(name)
	switch {
	case q == nil:
		respond(errcode.New(errcode.UnknownTopicOrPartition, "replica not found"))
	case name != cluster.OffsetsPartition:
		now := b.WallClock()
		q.Write(batch.AppendEndTxn(nil, 0, q.Epoch, now, m.EndTxn),
			storage.AppendOptions{Origin: producer.Coordinator, NowMs: now, TransactionVersion: m.version},
			func(_ kafka.Offset, err error) { respond(err) })
	default:
		b.w.groups.WriteMarker(b.ID, logcore.Marker{EndTxn: m.EndTxn, TransactionVersion: m.version}, respond)
	}
}
