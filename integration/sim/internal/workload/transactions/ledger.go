package transactions

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/integration/sim/internal/cluster"
	"kvorum/integration/sim/internal/history"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// ledger is the oracle for transactions. It records their outcomes and what the committed logs contain so far.
//
// Invariants:
//
//	TransactionsEndAsDecided  a producer's transactions do not interleave, and each ends in every log as acknowledged
//	MarkersFollowDecisions    no partition has a marker before the decision is committed, or from an earlier coordinator than the last
//	ReadCommitted             read_committed consumers see committed transactions and no others
type ledger struct {
	// decided maps transaction numbers to outcomes, as reported to the producer or shown by the first marker.
	decided map[int64]history.Outcome
	// decisions holds the decisions in the coordinator's committed log, keyed by the producer ID and epoch of the markers. Before protocol version 2, it
	// holds the last decision of each epoch.
	decisions map[txncore.Producer]history.Outcome
	// repeatable holds all decisions. Before version 2, a duplicate of an earlier transaction's marker is appended if it ends nothing.
	repeatable map[decision]bool
	writers    map[writerKey]*writer
}

type decision struct {
	by      txncore.Producer
	outcome history.Outcome
}

// writerKey identifies a transactional producer in a partition.
type writerKey struct {
	name     kafka.TopicPartition
	producer kafka.ProducerID
}

// writer is a producer's state in a committed log: its epoch, its next sequence number, its open transaction and its last ended transaction. A
// transaction number of 0 means none.
type writer struct {
	epoch       int16
	next        int32
	open, ended int64
	coordinator int32 // coordinator epoch of its last marker
}

func newLedger() ledger {
	return ledger{
		decided: map[int64]history.Outcome{}, decisions: map[txncore.Producer]history.Outcome{}, repeatable: map[decision]bool{},
		writers: map[writerKey]*writer{},
	}
}

// Record checks a committed batch of any partition and adds it to the ledger.
func (w *Workload) Record(name kafka.TopicPartition, records batch.View, e history.Batch) {
	if name == cluster.TransactionsPartition {
		w.ledger.decide(records)
	}
	if e.Stamp != (history.Stamp{}) {
		w.ledger.add(w, name, e)
	}
}

// Outcome returns the known outcome of the transaction with the given number.
func (w *Workload) Outcome(number int64) history.Outcome { return w.ledger.decided[number] }

// settle records the outcome of a transaction and checks that it never changes.
func (l *ledger) settle(w *Workload, number int64, o history.Outcome) {
	if is := l.decided[number]; is != history.Undecided && is != o {
		w.Failf("TransactionsEndAsDecided", "transaction %d is %v but was previously %v", number, o, is)
	}
	l.decided[number] = o
}

// decide records the decisions in a committed batch of the coordinator's log.
func (l *ledger) decide(v batch.View) {
	for it := v.Records(); it.Next(); {
		var state kmsg.TxnMetadataValue
		if r := it.Record(); r.Value == nil || state.ReadFrom(r.Value) != nil {
			continue
		}
		by := txncore.Producer{ID: kafka.ProducerID(state.ProducerID), Epoch: state.ProducerEpoch}
		switch state.State {
		case kmsg.TransactionStatePrepareCommit:
			l.decisions[by] = history.Committed
		case kmsg.TransactionStatePrepareAbort:
			l.decisions[by] = history.Aborted
		}
		l.repeatable[decision{by, l.decisions[by]}] = true
	}
}

// add records a committed transactional batch.
func (l *ledger) add(w *Workload, name kafka.TopicPartition, e history.Batch) {
	key := writerKey{name, e.Producer}
	u := l.writers[key]
	if u == nil {
		u = &writer{}
		l.writers[key] = u
	}
	if e.Stamp.Epoch < u.epoch {
		w.Failf("TransactionsEndAsDecided", "%s has %v after producer epoch %d", name, e, u.epoch)
	}
	if e.Stamp.Epoch > u.epoch {
		u.epoch, u.next = e.Stamp.Epoch, 0
	}
	if e.Stamp.Outcome == history.Undecided {
		u.wrote(w, name, e)
		return
	}
	by := txncore.Producer{ID: e.Producer, Epoch: e.Stamp.Epoch}
	if is := l.decisions[by]; is != e.Stamp.Outcome && (u.open != 0 || !l.repeatable[decision{by, e.Stamp.Outcome}]) {
		w.Failf("MarkersFollowDecisions", "%s has %v, but its transaction is %v", name, e, is)
	}
	if e.Stamp.CoordinatorEpoch < u.coordinator {
		w.Failf("MarkersFollowDecisions", "%s has %v of coordinator epoch %d after a marker of epoch %d", name, e, e.Stamp.CoordinatorEpoch, u.coordinator)
	}
	if u.open != 0 {
		l.settle(w, u.open, e.Stamp.Outcome)
	}
	u.open, u.ended, u.coordinator = 0, max(u.ended, u.open), e.Stamp.CoordinatorEpoch
}

// wrote records a committed data batch.
func (u *writer) wrote(w *Workload, name kafka.TopicPartition, e history.Batch) {
	if e.Sequence != u.next && name != cluster.OffsetsPartition { // coordinators do not use sequence numbers
		w.Failf("Idempotence", "%s has %v, but the next sequence is %d", name, e, u.next)
	}
	u.next += int32(e.End - e.Base)
	if n := e.Stamp.Number; n <= u.ended || u.open != 0 && u.open != n {
		w.Failf("TransactionsEndAsDecided", "%s has %v while transaction %d is open and transaction %d has ended", name, e, u.open, u.ended)
	}
	u.open = e.Stamp.Number
}
