package core

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/errcode"
)

// endTxn commits or aborts a transaction at the producer's request (TransactionCoordinator.handleEndTransaction). The response is sent once the
// decision is committed.
func (t *step) endTxn(token logcore.Token, q End) {
	e, known := t.entries.Get(q.TransactionalID)
	switch {
	case !known:
		t.reject(token, errcode.InvalidProducerIDMapping)
	case q.Version < 2:
		t.endTxnV0(token, q, e)
	default:
		t.endTxnV2(token, q, e)
	}
}

// endTxnV0 handles clients that keep their epoch across transactions. A retry cannot be distinguished from a first attempt, so both get the same
// response.
func (t *step) endTxnV0(token logcore.Token, q End, e *entry) {
	switch {
	case e.current.ID != q.Producer.ID:
		t.reject(token, errcode.InvalidProducerIDMapping)
	case e.current.Epoch != q.Producer.Epoch:
		t.reject(token, errcode.ProducerFenced)
	case e.ending():
		t.hold(token, e.id, q)
	case e.open():
		t.decide(token, q, e)
	case e.state == completed(q.Commit):
		t.confirmUnchanged(token, e, q.Version)
	default:
		t.reject(token, errcode.InvalidTxnState)
	}
}

// confirmUnchanged responds to a request that is already satisfied. Before version 2, a producer keeps its epoch, so a stale coordinator could
// mistake the producer's next transaction for the one that it knows. It could then add the new partitions to the old transaction or report the new
// one as committed. To prevent this, the entry is written again, because only the current coordinator can commit the write. Apache Kafka responds
// from memory.
func (t *step) confirmUnchanged(token logcore.Token, e *entry, version int16) {
	if version < 2 {
		same := *e
		t.save(&same)
	}
	t.respond(token, Result{Producer: e.current})
}

// endTxnV2 handles clients that use a new epoch for each transaction (KIP-890). Ending an empty transaction is an abort and bumps the epoch like any
// other.
func (t *step) endTxnV2(token logcore.Token, q End, e *entry) {
	isRetry := e.follows(q.Producer)
	switch {
	case e.ending():
		t.hold(token, e.id, q)
	case e.current.ID != q.Producer.ID && !isRetry:
		t.reject(token, errcode.InvalidProducerIDMapping)
	case e.current != q.Producer && !isRetry:
		t.reject(token, errcode.ProducerFenced)
	case e.open(), !isRetry && !q.Commit:
		t.decide(token, q, e)
	case !isRetry:
		t.reject(token, errcode.InvalidTxnState)
	case e.state == completed(q.Commit):
		t.respond(token, Result{Producer: e.current})
	case q.Commit && !planted.Is(planted.ConfuseLateCommit):
		t.reject(token, errcode.ProducerFenced) // the coordinator has already aborted the transaction
	default:
		t.reject(token, errcode.InvalidTxnState)
	}
}

// follows reports whether the current producer epoch resulted from ending p's transaction, which means that p is retrying after a lost response. If
// ending the transaction did not bump the epoch, the current producer has fenced p instead. A producer that was fenced with the maximum epoch has no
// successor that could be returned to it.
func (e *entry) follows(p Producer) bool {
	ended := e.state == kmsg.TransactionStateCompleteCommit || e.state == kmsg.TransactionStateCompleteAbort
	if !ended || e.version < 2 || e.current.Epoch == maxEpoch {
		return false
	}
	if p.ID == e.current.ID {
		return p.Epoch+1 == e.current.Epoch
	}
	return p == Producer{e.previous, maxEpoch - 1} && e.current.Epoch == 0
}

func completed(commit bool) kmsg.TransactionState {
	if commit {
		return kmsg.TransactionStateCompleteCommit
	}
	return kmsg.TransactionStateCompleteAbort
}

func (t *step) decide(token logcore.Token, q End, e *entry) {
	if next := t.prepare(e, q.Commit, q.Version, q.Fresh); next != nil {
		t.respond(token, Result{Producer: next.successor()})
	} else {
		t.needID(token)
	}
}

// prepare writes the commit or abort decision and issues the task that writes the markers once the decision is committed. It returns the updated
// entry, or nil if a new producer ID is needed first. That happens with version 2, which bumps the epoch, if the producer's epochs are exhausted.
func (t *step) prepare(e *entry, commit bool, version int16, fresh kafka.ProducerID) *entry {
	next := e.changed()
	if version >= 2 {
		if exhausted(e.current.Epoch) {
			if fresh == noProducer {
				return nil
			}
			next.next = fresh
		}
		next.last, next.current.Epoch = e.current.Epoch, epochAfter(e.current.Epoch)
	}
	if next.state = kmsg.TransactionStatePrepareAbort; commit {
		next.state = kmsg.TransactionStatePrepareCommit
	}
	if commit && version < 2 {
		next.starts = e.knownStarts()
	}
	if !e.open() { // the transaction is empty
		next.startMs = t.env.WallMs
	}
	next.version, next.updateMs = version, t.env.WallMs
	t.save(next)
	t.stop(timeoutTimer, e.id)
	t.requestMarkers(next, nil)
	return next
}

// requestMarkers issues the marker task for a prepared transaction, or completes the transaction if it has no partitions. starts is
// Markers.Starts.
func (t *step) requestMarkers(e *entry, starts Starts) {
	if len(e.partitions) == 0 {
		t.complete(e, nil)
	} else {
		t.out.Tasks = append(t.out.Tasks, e.markers(starts))
	}
}

func epochAfter(epoch int16) int16 {
	if planted.Is(planted.BumpEpochTwice) {
		return epoch + 2
	}
	return min(epoch, maxEpoch-1) + 1
}

func (e *entry) markers(starts Starts) Markers {
	return Markers{
		TransactionalID: e.id, Decision: e.at, Producer: e.current, Commit: e.state == kmsg.TransactionStatePrepareCommit,
		Version: e.version, Partitions: e.partitions, Starts: starts, earlier: e.history,
	}
}

// marked completes a transaction whose markers have all been written. If the response is late, the shell resubmits the event, possibly after the
// producer's next transaction has been prepared. That transaction must wait for its own markers (KAFKA-10080).
func (t *step) marked(token logcore.Token, q Marked) {
	if e, known := t.entries.Get(q.TransactionalID); known && e.ending() && e.at == q.Decision {
		t.complete(e, q.Ended)
	}
	t.respond(token, Result{Producer: NoProducer})
}

// complete writes the CompleteCommit or CompleteAbort record, which allows the next transaction to start.
func (t *step) complete(e *entry, ended []Report) {
	next := e.changed()
	next.history = e.history.with(ended, len(e.partitions))
	next.verifications, next.starts = nil, nil
	next.state = completed(e.state == kmsg.TransactionStatePrepareCommit)
	next.current, next.next, next.partitions, next.updateMs = e.successor(), noProducer, nil, t.env.WallMs
	t.save(next)
	t.release(e.id)
}

// abort aborts an ongoing transaction on the coordinator's initiative and fences its producer. It bumps the epoch once with either protocol version.
// It returns false if a new producer ID is needed first.
func (t *step) abort(e *entry, fresh kafka.ProducerID) bool {
	switch {
	case planted.Is(planted.AbortWithoutFencing):
		return t.prepare(e, false, 0, noProducer) != nil
	case t.world.Version >= 2:
		return t.prepare(e, false, 2, fresh) != nil
	}
	fenced := *e
	fenced.current.Epoch, fenced.last = epochAfter(e.current.Epoch), noEpoch
	return t.prepare(&fenced, false, 0, noProducer) != nil
}

// startTimeout schedules the abort of a transaction. Two-phase commit transactions have no timeout.
func (t *step) startTimeout(e *entry, afterMs int64) {
	if e.timeoutMs != math.MaxInt32 {
		t.timer(timeoutTimer, e.id, afterMs)
	}
}

// retryAbortMs is the delay before retrying an abort that failed to get a new producer ID.
const retryAbortMs = 5_000

// timedOut aborts a transaction that has timed out.
func (t *step) timedOut(id string) {
	e, known := t.entries.Get(id)
	if !known || !e.open() || t.abort(e, noProducer) {
		return
	}
	t.out.Tasks = append(t.out.Tasks, Abort{TransactionalID: id, Producer: e.current, Fresh: noProducer})
	t.timer(timeoutTimer, id, retryAbortMs)
}

// abortWithNewID is like timedOut but has a new producer ID available.
func (t *step) abortWithNewID(token logcore.Token, q Abort) {
	if e, known := t.entries.Get(q.TransactionalID); known && e.open() && e.current == q.Producer && !t.abort(e, q.Fresh) {
		t.needID(token)
		return
	}
	t.respond(token, Result{Producer: NoProducer})
}
