package core

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/protocol/errcode"
)

// If records are corrupt on all replicas, the loaded state of a transactional ID may predate its last decision, and continuing from that state could
// turn a commit into an abort. The coordinator therefore takes no action for such an ID and serves no requests for it until an operator resolves it.

var _ logcore.Incomplete = (*state)(nil)

// inDoubt reports whether records are missing after the latest record of a transactional ID.
func (s *state) inDoubt(e *entry) bool { return e.at < s.lost }

// rejectIfInDoubt fails a request for an in-doubt transactional ID with a retriable error, and reports whether it did.
func (t *step) rejectIfInDoubt(token logcore.Token, id string) bool {
	e, known := t.entries.Get(id)
	if !known || !t.inDoubt(e) {
		return false
	}
	t.reject(token, errcode.CoordinatorLoadInProgress)
	return true
}

// resolve ends the last known transaction of an in-doubt transactional ID. It keeps an existing decision, and otherwise applies the operator's
// choice. Transactions that the producer has started since then are unaffected if their epoch is later than the markers' epoch. The next producer
// gets a new producer ID, because the latest epoch of the old ID is unknown.
func (t *step) resolve(token logcore.Token, q Resolve) {
	e := t.findInDoubt(q.Producer)
	switch {
	case e == nil:
		t.reject(token, errcode.InvalidProducerIDMapping)
		return
	case q.Fresh == noProducer:
		t.needID(token)
		return
	}
	next := e.changed()
	next.next, next.last, next.updateMs = q.Fresh, noEpoch, t.env.WallMs
	if !e.ending() {
		next.current.Epoch, next.version = epochAfter(e.current.Epoch), 2
		if next.state = kmsg.TransactionStatePrepareAbort; q.Commit {
			next.state = kmsg.TransactionStatePrepareCommit
		}
		if !e.open() {
			next.startMs = t.env.WallMs
		}
	}
	t.save(next)
	t.requestMarkers(next, next.starts)
	t.respond(token, Result{Producer: next.successor()})
}

// findInDoubt returns the in-doubt entry of a producer, or nil if there is none.
func (t *step) findInDoubt(p Producer) *entry {
	for _, e := range t.entries.Scan {
		if e.current == p && t.inDoubt(e) {
			return e
		}
	}
	return nil
}
