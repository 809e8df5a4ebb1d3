package core

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/planted"
	"kvorum/protocol/errcode"
)

// add adds partitions to a transaction, and the first partition starts the transaction (TransactionCoordinator.handleAddPartitionsToTransaction). It
// checks for a completing transaction before it checks the producer ID, because the producer may already have a new ID that becomes current only
// after completion.
func (t *step) add(token logcore.Token, q Add) {
	e, known := t.entries.Get(q.TransactionalID)
	switch {
	case !known, planted.Is(planted.CheckProducerFirst) && e.current.ID != q.Producer.ID:
		t.reject(token, errcode.InvalidProducerIDMapping)
	case e.ending() && q.MayHold:
		t.hold(token, e.id, q)
	case e.ending():
		t.reject(token, errcode.ConcurrentTransactions)
	case e.current.ID != q.Producer.ID:
		t.reject(token, errcode.InvalidProducerIDMapping)
	case e.current.Epoch != q.Producer.Epoch:
		t.reject(token, errcode.ProducerFenced)
	case e.open() && e.hasAll(q.Partitions):
		t.confirmUnchanged(token, e, q.Version)
	default:
		next := e.changed()
		if !e.open() {
			next.state, next.startMs = kmsg.TransactionStateOngoing, t.env.WallMs
			t.startTimeout(next, int64(next.timeoutMs))
		}
		next.partitions = ordered(slices.Concat(e.partitions, q.Partitions))
		next.version, next.updateMs = q.Version, t.env.WallMs
		t.save(next)
		t.respond(token, Result{Producer: next.current})
	}
}

// Verify reports, for each partition, whether it is part of the producer's ongoing transaction
// (TransactionCoordinator.handleVerifyPartitionsInTransaction). s must have been created by New.
func Verify(s logcore.State, q Add) []errcode.Code {
	e, known := s.(*state).entries.Get(q.TransactionalID)
	code := errcode.None
	switch {
	case !known || e.current.ID != q.Producer.ID:
		code = errcode.InvalidProducerIDMapping
	case e.current.Epoch != q.Producer.Epoch:
		code = errcode.ProducerFenced
	case e.ending():
		code = errcode.ConcurrentTransactions
	}
	if known && s.(*state).inDoubt(e) {
		code = errcode.CoordinatorLoadInProgress
	}
	codes := make([]errcode.Code, len(q.Partitions))
	if planted.Is(planted.VerifyNothing) {
		return codes
	}
	for i, p := range q.Partitions {
		if codes[i] = code; code == errcode.None && !e.has(p) {
			codes[i] = errcode.TransactionAbortable
		}
	}
	return codes
}
