package sim

import (
	"slices"

	statelog "kvorum/broker/statelog/core"
	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/broker/txn"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errors"
)

// errand are the markers of a transaction, until its partitions have them and the decider
// has written that.
type errand struct {
	txn.Markers
	left    []*parcel // to partitions that have none yet
	telling bool
}

// parcel is a marker on its way to a partition.
type parcel struct {
	name kafka.TopicPartition
	waiting
}

// do takes a task of the core.
func (d *decider) do(task any) {
	switch task := task.(type) {
	case txn.Markers:
		e := &errand{Markers: task}
		for _, name := range task.Partitions {
			e.left = append(e.left, &parcel{name: name})
		}
		d.errands = append(d.errands, e)
	case txn.Abort:
		task.Fresh = d.b.w.transactions.newID()
		d.queue = append(d.queue, &statelog.Request{Event: task, From: caller(func(any, errors.Code) {})})
	}
}

// deliver goes on with one of the errands.
func (d *decider) deliver() {
	if len(d.errands) == 0 {
		return
	}
	rnd := d.b.w.transactions.rnd
	e := d.errands[rnd.IntN(len(d.errands))]
	if len(e.left) == 0 {
		d.finish(e)
		return
	}
	p := e.left[rnd.IntN(len(e.left))]
	if p.busy(d.b.w.now) {
		return
	}
	leader, exists := kafka.NoLeader, d.b.unconfirmed
	if state := partitionIn(d.b.replay.Image(), p.name); state != nil {
		leader, exists = state.Leader, true
	}
	switch {
	case !txn.NeedsMarker(leader, exists):
		e.drop(p)
	case leader == kafka.NoLeader:
		d.b.w.event("marker without a leader")
	default:
		d.sendMarker(e, p, d.b.w.brokers[leader])
	}
}

func (e *errand) drop(p *parcel) {
	for i := range e.left {
		if e.left[i] == p {
			e.left = append(e.left[:i], e.left[i+1:]...)
			return
		}
	}
}

// finish tells the core that all partitions have their markers, until that is written.
func (d *decider) finish(e *errand) {
	if e.telling {
		return
	}
	e.telling = true
	done := txn.Marked{Markers: e.Markers}
	d.queue = append(d.queue, &statelog.Request{Event: done, From: caller(func(_ any, code errors.Code) {
		if e.telling = false; code != errors.None {
			return
		}
		for i := range d.errands {
			if d.errands[i] == e {
				d.errands = append(d.errands[:i], d.errands[i+1:]...)
				return
			}
		}
	})})
}

// sendMarker sends a marker, and now and then another copy of it, which comes late.
func (d *decider) sendMarker(e *errand, p *parcel, to *broker) {
	w := d.b.w
	m := marker{batch.EndTxn{
		ProducerID: e.Producer.ID, ProducerEpoch: e.Producer.Epoch, Commit: e.Commit, CoordinatorEpoch: int32(d.epoch),
	}, e.Version}
	call, life := p.begin(w.now), to.lives
	// Before version 2 nothing tells a marker from one of the next transaction, and a
	// coordinator that gives one up closes the connection.
	over := func() bool { return m.version < 2 && (p.call != call || d.b.decider != d) }
	w.send(d.b.node(), to.node(), func() {
		if over() {
			return
		}
		to.mark(p.name, m, func(err error) {
			if to.lives != life {
				return
			}
			if slices.Contains(e.left, p) { // else a later copy was taken, and the producer may have gone on
				d.checkTaken(to, p.name, m, err)
			}
			w.send(to.node(), d.b.node(), func() {
				if d.b.decider == d && p.done(call) && txn.Ended(errors.CodeOf(err)) {
					e.drop(p)
				}
			})
		})
	})
	if w.transactions.rnd.IntN(6) == 0 {
		w.transactions.comesLate(w, p.name, func(to *broker) { w.markLate(to, p.name, m) })
	}
}

// markLate brings a marker that nobody waits for. Before version 2 it can only be one of a
// coordinator whose successor has written its own: the leader knows it by its epoch.
func (w *World) markLate(to *broker, name kafka.TopicPartition, m marker) {
	if u := w.transactions.ledger.writers[writerKey{name, m.ProducerID}]; m.version < 2 && (u == nil || u.coordinator <= m.CoordinatorEpoch) {
		return
	}
	to.mark(name, m, func(err error) {
		switch errors.CodeOf(err) {
		case errors.InvalidProducerEpoch:
			w.event("late marker refused")
		case errors.TransactionCoordinatorFenced:
			w.event("late marker of a fenced coordinator")
		}
	})
}

// checkTaken checks that a leader does not refuse the marker of the coordinator: that would
// have to go on for ever, or leave the transaction open.
func (d *decider) checkTaken(by *broker, name kafka.TopicPartition, m marker, err error) {
	switch errors.CodeOf(err) {
	case errors.InvalidProducerEpoch, errors.TransactionCoordinatorFenced, errors.InvalidTxnState, errors.CorruptMessage:
		if q := by.partition(name); d.b.decider == d && !d.deposed() && q != nil && !q.deposed() {
			d.b.w.fail("MarkersAreTaken", "the marker of epoch %d for producer %d, from the coordinator of epoch %d, got %v from broker %d for %s",
				m.ProducerEpoch, m.ProducerID, d.epoch, err, by.id, name)
		}
	}
}

// marker is the end of a transaction in a partition (WriteTxnMarkers).
type marker struct {
	batch.EndTxn
	version int16
}

// mark writes a marker where the broker leads. In the partition of groups that is left to
// their coordinator.
func (b *broker) mark(name kafka.TopicPartition, m marker, answer func(error)) {
	q := b.partition(name)
	switch {
	case q == nil:
		answer(errors.New(errors.UnknownTopicOrPartition, "not here"))
	case name != offsetsPartition:
		now := b.wallClock()
		q.write(batch.AppendEndTxn(nil, 0, q.epoch, now, m.EndTxn),
			storage.AppendOptions{Origin: producer.Coordinator, NowMs: now, TransactionVersion: m.version},
			func(_ kafka.Offset, err error) { answer(err) })
	case b.coordination == nil:
		answer(errors.New(errors.NotCoordinator, "no coordinator of groups"))
	default:
		b.coordination.direct = append(b.coordination.direct, &statelog.Request{
			Marker: &statelog.Marker{EndTxn: m.EndTxn, TransactionVersion: m.version},
			From:   caller(func(_ any, code errors.Code) { answer(code.Err()) }),
		})
	}
}
