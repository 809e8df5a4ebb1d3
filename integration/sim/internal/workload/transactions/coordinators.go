package transactions

import (
	logcore "kvorum/broker/coordinator/statelog/core"
	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/integration/sim/internal/cluster"
	"kvorum/integration/sim/internal/coordinator"
	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// broker is a broker with its in-memory transaction state.
type broker struct {
	*cluster.Broker
	*coordinator.Election
	w           *Workload
	coordinator *txnCoordinator // nil unless the broker is the coordinator
}

// Reset implements cluster.Service.
func (b *broker) Reset() {
	b.Election.Reset()
	b.coordinator = nil
}

// txnCoordinator is the in-memory transaction coordinator of a broker that is, or believes that it is, the leader of __transaction_state.
type txnCoordinator struct {
	b           *broker
	core        *logcore.Core
	log         coordinator.Log
	queue       []*logcore.Request
	markerTasks []*markerTask
}

// act runs one turn of the broker's transaction coordinator.
func (b *broker) act() {
	if !b.Running() {
		return
	}
	b.ApplyDueElection()
	if d := b.coordinator; d != nil {
		d.turn()
		d.deliver()
	}
}

// Resign implements coordinator.Host.
func (b *broker) Resign() {
	d := b.coordinator
	b.w.Tracef("broker %d resigns as transaction coordinator in epoch %d", b.ID, d.log.Epoch)
	b.coordinator = nil
	d.core.Resign()
	for _, r := range d.queue {
		r.From.Respond(nil, errcode.NotCoordinator)
	}
}

// Elect implements coordinator.Host.
func (b *broker) Elect(log coordinator.Log) {
	b.w.Tracef("broker %d becomes transaction coordinator in epoch %d, unconfirmed=%t", b.ID, log.Epoch, b.Unconfirmed)
	b.w.Event("transaction coordinator elected")
	if log.End() == 0 {
		b.seedLog(log)
	}
	d := &txnCoordinator{b: b, log: log}
	d.core = logcore.New(logcore.Options{
		New: txncore.New, NoopRecord: txncore.NoopRecord(), Log: log, Epoch: log.Epoch, Unconfirmed: b.Unconfirmed,
		CommitTimeoutMs: coordinator.CommitTimeoutMs, Notify: d.traceNote, Do: d.do,
	})
	b.coordinator = d
}

// traceNote adds the core's errors to the trace.
func (d *txnCoordinator) traceNote(n logcore.Note) {
	if n.Err != nil {
		d.b.w.Tracef("broker %d, transaction coordinator in epoch %d: %v", d.b.ID, d.log.Epoch, n.Err)
	}
}

// seedLog writes the state that predates the simulation. If the ISR is too small, the coordinator starts without it.
func (b *broker) seedLog(log coordinator.Log) {
	records := batch.NewBuilder(batch.None.Default())
	records.SetProducer(-1, -1, 0, false)
	key, value := b.w.seedRecord(b.WallClock())
	records.Add(b.WallClock(), key, value)
	_, _ = log.Append(records.AppendTo(nil, 0, log.Epoch), logcore.AppendOptions{NowMs: b.WallClock()})
}

// turn runs one turn of the core.
func (d *txnCoordinator) turn() {
	queue := d.queue
	d.queue = nil
	d.core.Turn(logcore.Env{NowMs: d.b.w.Now, WallMs: d.b.WallClock(), World: &d.b.w.rules}, queue)
}

// txnRequest is a request from a client or a partition leader to the transaction coordinator. It is either an event or a read of the state.
type txnRequest struct {
	from  network.Node
	event func(fresh kafka.ProducerID) logcore.Event
	read  func(logcore.State) any
	// about is the partition to add or verify, if any.
	about *kafka.TopicPartition
	// over reports whether the sender has closed the connection.
	over       func() bool
	onResponse func(txncore.Result)
	// onDeposed, if not nil, is called if a deposed coordinator accepts the request.
	onDeposed func()
}

// callTxnCoordinator sends a request to a broker.
func (w *Workload) callTxnCoordinator(to *broker, q *txnRequest) {
	w.Net.Send(q.from, to.Node(), func() {
		instance := to.Starts
		respond := func(a txncore.Result) {
			if to.Starts == instance {
				w.Net.Send(to.Node(), q.from, func() { q.onResponse(a) })
			}
		}
		switch {
		case q.over():
		case q.about != nil && cluster.PartitionIn(to.Image(), *q.about) == nil:
			// A coordinator that does not know the partition yet would treat it as deleted when the transaction ends.
			respond(txncore.Result{Code: errcode.UnknownTopicOrPartition, Producer: txncore.NoProducer})
		case to.coordinator == nil:
			respond(txncore.Result{Code: errcode.NotCoordinator, Producer: txncore.NoProducer})
		default:
			to.coordinator.submit(q, txncore.NoProducer.ID, respond)
		}
	})
}

// minHoldMs is the minimum time for which the coordinator must hold a request that arrives while a transaction is completing, before it returns an
// error. Some clients do not retry.
const minHoldMs = 50

// submit queues a request for the core, and resubmits it with a new producer ID if it needs one.
func (d *txnCoordinator) submit(q *txnRequest, fresh kafka.ProducerID, respond func(txncore.Result)) {
	begins, since := false, d.b.w.Now
	r := &logcore.Request{From: coordinator.Caller(func(response any, code errcode.Code) {
		a, _ := response.(txncore.Result)
		if code == errcode.None {
			code = a.Code
		}
		if begins && code == errcode.ConcurrentTransactions && d.b.w.Now-since < minHoldMs {
			d.b.w.Failf("ConcurrentInitIsHeld", "broker %d rejected InitProducerId immediately while the previous transaction was completing", d.b.ID)
		}
		if code == errcode.None && q.onDeposed != nil && d.log.Deposed() {
			q.onDeposed()
		}
		if code != errcode.None && d.log.Deposed() {
			code = errcode.NotCoordinator // its successor may have the missing state; clients cannot detect this, as in Apache Kafka
		}
		switch {
		case code != errcode.None:
			respond(txncore.Result{Code: code, Producer: txncore.NoProducer})
		case !a.NeedsID:
			respond(a)
		case !q.over():
			d.submit(q, d.b.w.newID(), respond)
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
