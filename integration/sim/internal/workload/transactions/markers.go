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
	ended      []txncore.Report // the transactions that the markers have ended
	completing bool
}

// pendingMarker is a marker that has yet to be written to a partition.
type pendingMarker struct {
	name      kafka.TopicPartition
	confirmed txncore.Report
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
			e.ended = append(e.ended, p.confirmed)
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
	done := txncore.Marked{Markers: e.Markers, Ended: e.ended}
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
	}, e.Version, p.confirmed, e.Starts[p.name]}
	call, instance := p.Begin(w.Now), to.Starts
	w.Net.Send(d.b.Node(), to.Node(), func() {
		to.mark(p.name, m, func(found *txncore.Report, err error) {
			if to.Starts != instance {
				return
			}
			if slices.Contains(e.left, p) { // otherwise a retry was accepted, and the producer may have moved on
				d.checkMarkerAccepted(to, p.name, m, err)
			}
			w.Net.Send(to.Node(), d.b.Node(), func() {
				if d.b.coordinator != d || !p.Done(call) {
					return
				}
				if found != nil && e.Confirm(*found) != txncore.Undecided {
					p.confirmed = *found
					p.confirmed.Outcome = e.Confirm(*found)
				}
				if txncore.MarkerDone(errcode.CodeOf(err)) {
					e.drop(p)
				}
			})
		})
	})
	if w.rnd.IntN(6) == 0 {
		w.comesLate(p.name, func(to *broker) { w.markLate(to, p.name, m) })
	}
}

// markLate delivers a delayed duplicate marker.
func (w *Workload) markLate(to *broker, name kafka.TopicPartition, m marker) {
	to.mark(name, m, func(_ *txncore.Report, err error) {
		switch errcode.CodeOf(err) {
		case errcode.ConcurrentTransactions:
			w.Event("late marker not confirmed")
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
	version          int16
	confirmed, start txncore.Report
}

// mark handles a coordinator's marker like the WriteTxnMarkers handler. found is the leader's report, if the response has one.
func (b *broker) mark(name kafka.TopicPartition, m marker, respond func(found *txncore.Report, err error)) {
	q := b.Replica(name)
	if q == nil {
		respond(nil, errcode.New(errcode.UnknownTopicOrPartition, "replica not found"))
		return
	}
	if q.Leader == nil {
		respond(nil, errcode.New(errcode.NotLeaderOrFollower, "not the leader"))
		return
	}
	found := findTransaction(q, m.ProducerID)
	outcome := txncore.Marker{Epoch: m.ProducerEpoch, Version: m.version, Commit: m.Commit}.Admit(found, m.confirmed)
	if outcome == txncore.Undecided {
		if m.start.TopicID == found.TopicID && q.Log.Producers().FollowsAnother(m.ProducerID, m.start.Transaction, found.Transaction) {
			found.Outcome = txncore.Aborted
		}
		respond(&found, errcode.ConcurrentTransactions.Err())
		return
	}
	if found.Transaction == m.confirmed.Transaction {
		found.Outcome = outcome
	}
	m.Commit = outcome == txncore.Committed
	b.w.appendMarker(q, m, found, func(err error) {
		if found.Open() {
			respond(&found, err)
		} else {
			respond(nil, err)
		}
	})
}

func findTransaction(q *cluster.Replica, id kafka.ProducerID) txncore.Report {
	return txncore.Report{TopicPartition: q.Name, TopicID: q.TopicID, Transaction: q.Log.Producers().Transaction(id)}
}

// appendMarker writes a marker that may end only one transaction. For __consumer_offsets, it passes the marker to the group coordinator.
func (w *Workload) appendMarker(q *cluster.Replica, m marker, ends txncore.Report, respond func(error)) {
	if q.Name == cluster.OffsetsPartition {
		w.groups.WriteMarker(q.Broker.ID, logcore.Marker{EndTxn: m.EndTxn, TransactionVersion: m.version, Ends: &ends.Transaction}, respond)
		return
	}
	now := q.Broker.WallClock()
	q.Write(batch.AppendEndTxn(nil, 0, q.Epoch, now, m.EndTxn),
		storage.AppendOptions{Origin: producer.Coordinator, NowMs: now, TransactionVersion: m.version, Ends: &ends.Transaction},
		func(_ kafka.Offset, err error) { respond(err) })
}
