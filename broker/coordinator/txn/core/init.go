package core

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/planted"
	"kvorum/protocol/errcode"
)

// initialize assigns a producer ID and epoch to a transactional ID. This fences the previous producer and aborts its ongoing transaction
// (TransactionCoordinator.handleInitProducerId).
func (t *step) initialize(token logcore.Token, q Init) {
	e, known := t.entries.Get(q.TransactionalID)
	switch {
	case !known && q.Fresh == noProducer:
		t.needID(token)
	case !known:
		t.writeEmpty(token, q, &entry{id: q.TransactionalID, current: Producer{q.Fresh, 0}, previous: q.Fresh, next: noProducer, last: noEpoch})
	case e.ending() && planted.Is(planted.RejectWhileEnding):
		t.reject(token, errcode.ConcurrentTransactions)
	case e.ending():
		t.hold(token, e.id, q)
	case q.Expected != NoProducer && !e.accepts(q.Expected):
		t.reject(token, errcode.ProducerFenced)
	case e.open():
		if !t.abort(e, q.Fresh) {
			t.needID(token)
			return
		}
		q.Fresh = noProducer // the abort may have used it as the next producer ID
		t.initialize(token, q)
	default:
		t.bumpEpoch(token, q, e)
	}
}

// accepts reports whether a producer that specifies its ID and epoch may reinitialize. It must be the current producer, or have missed the response
// that gave it its current epoch or ID. Apache Kafka lets any epoch of the current ID abort an ongoing transaction, even a fenced epoch.
func (e *entry) accepts(p Producer) bool {
	switch {
	case e.open():
		return p == e.current
	case p.ID == e.current.ID:
		return p.Epoch == e.current.Epoch || p.Epoch == e.last
	default:
		return p.ID == e.previous && exhausted(p.Epoch) && p.Epoch == e.last
	}
}

// bumpEpoch assigns the next epoch, or a new producer ID if the epochs are exhausted.
func (t *step) bumpEpoch(token logcore.Token, q Init, e *entry) {
	next := e.changed()
	switch {
	case q.Expected != NoProducer && q.Expected != e.current:
		next.previous = e.previous // the previous response was lost, so return the same result
		t.writeEmpty(token, q, next)
		return
	case !exhausted(e.current.Epoch):
		next.current.Epoch++
	case q.Fresh == noProducer:
		t.needID(token)
		return
	default:
		next.current = Producer{q.Fresh, 0}
	}
	if next.last = noEpoch; q.Expected != NoProducer {
		next.last = e.current.Epoch
	}
	t.writeEmpty(token, q, next)
}

// writeEmpty writes the Empty state, which allows the producer to start transactions, and responds.
func (t *step) writeEmpty(token logcore.Token, q Init, e *entry) {
	e.state, e.partitions, e.startMs = kmsg.TransactionStateEmpty, nil, -1
	e.timeoutMs, e.updateMs = q.TimeoutMs, t.env.WallMs
	t.save(e)
	t.respond(token, Result{Producer: e.current})
}
