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
		e.noteAdded(q)
		t.confirmUnchanged(token, e, q.Version)
	default:
		next := e.changed()
		if !e.open() {
			next.state, next.startMs = kmsg.TransactionStateOngoing, t.env.WallMs
			t.startTimeout(next, int64(next.timeoutMs))
		}
		next.noteAdded(q)
		next.partitions = ordered(slices.Concat(e.partitions, q.Partitions))
		next.version, next.updateMs = q.Version, t.env.WallMs
		t.save(next)
		t.respond(token, Result{Producer: next.current})
	}
}

// Verify reports, for each partition, whether it is part of the producer's ongoing transaction
// (TransactionCoordinator.handleVerifyPartitionsInTransaction), and notes that its leader may append a batch. s must have been created by New.
func Verify(s logcore.State, q Add) []errcode.Code {
	codes := verify(s, q)
	if e, known := s.(*state).entries.Get(q.TransactionalID); known {
		for i, p := range q.Partitions {
			if codes[i] == errcode.None {
				e.noteVerified(p, q.Starts)
			}
		}
	}
	return codes
}

// Find returns a finding for each report of an inquiry. s must have been created by New.
func Find(s logcore.State, q Inquiry) []InquiryResult {
	findings := make([]InquiryResult, len(q.Reports))
	e, known := s.(*state).entries.Get(q.TransactionalID)
	for i, code := range verify(s, q.Verification()) {
		findings[i].Code = code
		if !known || e.current.ID != q.Producer.ID {
			continue
		}
		r := q.Reports[i]
		findings[i].Outcome = e.history.outcome(r)
		// The open transaction has the producer's epoch but is not the ongoing one, so the coordinator has lost it. The sequence numbers of the two
		// transactions may collide, so the producer must abort, which also aborts the lost transaction.
		if v, tracked := e.verifications[r.TopicPartition]; tracked && !v.done && code == errcode.None && r.Epoch == q.Producer.Epoch {
			findings[i].Code = errcode.TransactionAbortable
		}
	}
	return findings
}

func verify(s logcore.State, q Add) []errcode.Code {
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
