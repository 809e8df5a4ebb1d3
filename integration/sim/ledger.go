package sim

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// ledger is the oracle for transactions. It records their outcomes and what the committed logs contain so far.
type ledger struct {
	// decided maps transaction numbers to outcomes, as reported to the producer or shown by the first marker.
	decided map[int64]outcome
	// decisions holds the decisions in the coordinator's committed log, keyed by the producer ID and epoch of the markers. Before protocol version 2, it
	// holds the last decision of each epoch.
	decisions map[txncore.Producer]outcome
	writers   map[writerKey]*writer
}

// outcome is the result of a transaction.
type outcome int

const (
	undecided outcome = iota
	committed
	aborted
)

func (o outcome) String() string { return [...]string{"undecided", "committed", "aborted"}[o] }

func endIf(commit bool) outcome {
	if commit {
		return committed
	}
	return aborted
}

// stamp holds the transactional attributes of a batch: the transaction number for a data batch, or the outcome for a marker. It is zero for other
// batches.
type stamp struct {
	epoch  int16 // producer epoch
	number int64
	end    outcome
	// coordinator is the epoch of the coordinator that wrote the marker.
	coordinator int32
}

func (s stamp) String() string {
	switch {
	case s == stamp{}:
		return ""
	case s.end != undecided:
		return fmt.Sprintf(", marker with epoch %d: %v", s.epoch, s.end)
	default:
		return fmt.Sprintf(", in transaction %d of epoch %d", s.number, s.epoch)
	}
}

func stampOf(v batch.View) stamp {
	if !v.Transactional() {
		return stamp{}
	}
	s := stamp{epoch: v.ProducerEpoch()}
	if m, ok, _ := v.EndTxn(); ok {
		s.end, s.coordinator = endIf(m.Commit), m.CoordinatorEpoch
		return s
	}
	if it := v.Records(); it.Next() {
		switch r := it.Record(); {
		case r.Key != nil: // an offset commit, whose offset is the transaction number
			s.number = int64(binary.BigEndian.Uint64(r.Value[2:]))
		case len(r.Value) >= 16:
			s.number = int64(binary.BigEndian.Uint64(r.Value[8:]))
		}
	}
	return s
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
	return ledger{decided: map[int64]outcome{}, decisions: map[txncore.Producer]outcome{}, writers: map[writerKey]*writer{}}
}

// settle records the outcome of a transaction and checks that it never changes.
func (l *ledger) settle(w *World, number int64, o outcome) {
	if is := l.decided[number]; is != undecided && is != o {
		w.fail("TransactionsEndAsDecided", "transaction %d is %v but was previously %v", number, o, is)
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
			l.decisions[by] = committed
		case kmsg.TransactionStatePrepareAbort:
			l.decisions[by] = aborted
		}
	}
}

// add records a committed transactional batch.
func (l *ledger) add(w *World, name kafka.TopicPartition, e entry) {
	key := writerKey{name, e.producer}
	u := l.writers[key]
	if u == nil {
		u = &writer{}
		l.writers[key] = u
	}
	if e.stamp.epoch < u.epoch {
		w.fail("TransactionsEndAsDecided", "%s has %v after producer epoch %d", name, e, u.epoch)
	}
	if e.stamp.epoch > u.epoch {
		u.epoch, u.next = e.stamp.epoch, 0
	}
	if e.stamp.end == undecided {
		u.wrote(w, name, e)
		return
	}
	if is := l.decisions[txncore.Producer{ID: e.producer, Epoch: e.stamp.epoch}]; is != e.stamp.end {
		w.fail("MarkersFollowDecisions", "%s has %v, but its transaction is %v", name, e, is)
	}
	if u.open != 0 {
		l.settle(w, u.open, e.stamp.end)
	}
	u.open, u.ended, u.coordinator = 0, max(u.ended, u.open), e.stamp.coordinator
}

// wrote records a committed data batch.
func (u *writer) wrote(w *World, name kafka.TopicPartition, e entry) {
	if e.sequence != u.next && name != offsetsPartition { // coordinators do not use sequence numbers
		w.fail("Idempotence", "%s has %v, but the next sequence is %d", name, e, u.next)
	}
	u.next += int32(e.end - e.base)
	if n := e.stamp.number; n <= u.ended || u.open != 0 && u.open != n {
		w.fail("TransactionsEndAsDecided", "%s has %v while transaction %d is open and transaction %d has ended", name, e, u.open, u.ended)
	}
	u.open = e.stamp.number
}
