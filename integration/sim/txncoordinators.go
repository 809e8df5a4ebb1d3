package sim

import (
	logcore "kvorum/broker/coordinator/statelog/core"
	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// txnCoordinator is the in-memory transaction coordinator of a broker that is, or believes that it is, the leader of transactionsPartition.
type txnCoordinator struct {
	b           *broker
	core        *logcore.Core
	epoch       kafka.LeaderEpoch
	queue       []*logcore.Request
	markerTasks []*markerTask
}

// caller receives a response from a core.
type caller func(response any, code errcode.Code)

// Respond implements statelog.Caller.
func (c caller) Respond(response any, code errcode.Code) { c(response, code) }

// coordinateTransactions schedules the transaction coordinator's reaction to an image, as coordinate does for groups.
func (b *broker) coordinateTransactions(im *image.Image) {
	rnd := b.w.transactions.rnd
	b.txnElectionAt = b.w.now + rnd.Int64N(10)
	if rnd.IntN(3) == 0 {
		b.txnElectionAt += rnd.Int64N(commitTimeoutMs)
	}
	held := func() kafka.LeaderEpoch {
		if b.txnCoordinator == nil {
			return kafka.NoEpoch
		}
		return b.txnCoordinator.epoch
	}
	b.txnElection = b.electionFunc(im, transactionsPartition, held, b.resignTxnCoordinator, b.electTxnCoordinator)
}

// applyTxnElection runs the leadership change that coordinateTransactions scheduled.
func (b *broker) applyTxnElection() {
	if b.txnElection != nil {
		b.txnElection()
		b.txnElection = nil
	}
}

// stepTxnCoordinator runs one turn of the broker's transaction coordinator.
func (b *broker) stepTxnCoordinator() {
	if !b.up || b.paused {
		return
	}
	if b.w.now >= b.txnElectionAt {
		b.applyTxnElection()
	}
	if d := b.txnCoordinator; d != nil {
		d.turn()
		d.deliver()
	}
}

func (b *broker) resignTxnCoordinator() {
	d := b.txnCoordinator
	if d == nil {
		return
	}
	b.w.tracef("broker %d resigns as transaction coordinator in epoch %d", b.id, d.epoch)
	b.txnCoordinator = nil
	d.core.Resign()
	for _, r := range d.queue {
		r.From.Respond(nil, errcode.NotCoordinator)
	}
}

func (b *broker) electTxnCoordinator(p *partition, epoch kafka.LeaderEpoch) {
	b.w.tracef("broker %d becomes transaction coordinator in epoch %d, unconfirmed=%t", b.id, epoch, b.unconfirmed)
	b.w.event("transaction coordinator elected")
	log := stateLog{p, epoch}
	if p.log.LogEnd() == 0 {
		b.seedLog(log)
	}
	d := &txnCoordinator{b: b, epoch: epoch}
	d.core = logcore.New(logcore.Options{
		New: txncore.New, NoopRecord: txncore.NoopRecord(), Log: log, Epoch: epoch, Unconfirmed: b.unconfirmed,
		CommitTimeoutMs: commitTimeoutMs, Notify: d.traceNote, Do: d.do,
	})
	b.txnCoordinator = d
}

// traceNote adds the core's errors to the trace.
func (d *txnCoordinator) traceNote(n logcore.Note) {
	if n.Err != nil {
		d.b.w.tracef("broker %d, transaction coordinator in epoch %d: %v", d.b.id, d.epoch, n.Err)
	}
}

// seedLog writes the state that predates the simulation. If the ISR is too small, the coordinator starts without it.
func (b *broker) seedLog(log stateLog) {
	records := batch.NewBuilder(batch.None.Default())
	records.SetProducer(-1, -1, 0, false)
	key, value := b.w.transactions.seedRecord(b.wallClock())
	records.Add(b.wallClock(), key, value)
	_, _ = log.Append(records.AppendTo(nil, 0, log.epoch), logcore.AppendOptions{NowMs: b.wallClock()})
}

// turn runs one turn of the core.
func (d *txnCoordinator) turn() {
	queue := d.queue
	d.queue = nil
	d.core.Turn(logcore.Env{NowMs: d.b.w.now, WallMs: d.b.wallClock(), World: &d.b.w.transactions.rules}, queue)
}

// deposed reports whether the controllers have started a later leader epoch.
func (d *txnCoordinator) deposed() bool {
	latest := partitionIn(d.b.w.oracle.latest, transactionsPartition)
	return latest != nil && latest.LeaderEpoch > d.epoch
}

// txnRequest is a request from a client or a partition leader to the transaction coordinator. It is either an event or a read of the state.
type txnRequest struct {
	from  node
	event func(fresh kafka.ProducerID) logcore.Event
	read  func(logcore.State) any
	// about is the partition to add or verify, if any.
	about *kafka.TopicPartition
	// over reports whether the sender has closed the connection.
	over       func() bool
	onResponse func(txncore.Result)
}

// callTxnCoordinator sends a request to a broker.
func (w *World) callTxnCoordinator(to *broker, q *txnRequest) {
	w.send(q.from, to.node(), func() {
		instance := to.starts
		respond := func(a txncore.Result) {
			if to.starts == instance {
				w.send(to.node(), q.from, func() { q.onResponse(a) })
			}
		}
		switch {
		case q.over():
		case q.about != nil && partitionIn(to.replay.Image(), *q.about) == nil:
			// A coordinator that does not know the partition yet would treat it as deleted when the transaction ends.
			respond(txncore.Result{Code: errcode.UnknownTopicOrPartition, Producer: txncore.NoProducer})
		case to.txnCoordinator == nil:
			respond(txncore.Result{Code: errcode.NotCoordinator, Producer: txncore.NoProducer})
		default:
			to.txnCoordinator.submit(q, txncore.NoProducer.ID, respond)
		}
	})
}

// minHoldMs is the minimum time for which the coordinator must hold a request that arrives while a transaction is completing, before it returns an
// error. Some clients do not retry.
const minHoldMs = 50

// submit queues a request for the core, and resubmits it with a new producer ID if it needs one.
func (d *txnCoordinator) submit(q *txnRequest, fresh kafka.ProducerID, respond func(txncore.Result)) {
	begins, since := false, d.b.w.now
	r := &logcore.Request{From: caller(func(response any, code errcode.Code) {
		a, _ := response.(txncore.Result)
		if code == errcode.None {
			code = a.Code
		}
		if begins && code == errcode.ConcurrentTransactions && d.b.w.now-since < minHoldMs {
			d.b.w.fail("ConcurrentInitIsHeld", "broker %d rejected InitProducerId immediately while the previous transaction was completing", d.b.id)
		}
		if code != errcode.None && d.deposed() {
			code = errcode.NotCoordinator // its successor may have the missing state; clients cannot detect this, as in Apache Kafka
		}
		switch {
		case code != errcode.None:
			respond(txncore.Result{Code: code, Producer: txncore.NoProducer})
		case !a.NeedsID:
			respond(a)
		case !q.over():
			d.submit(q, d.b.w.transactions.newID(), respond)
		}
	})}
	if q.read != nil {
		r.Read, r.Settled = q.read, true
	} else {
		r.Event = q.event(fresh)
		_, begins = r.Event.(txncore.Init)
	}
	d.queue = append(d.queue, r)
}
