package producer

import (
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// Transaction identifies the transaction that a producer's next marker would end in a partition. The producer epoch is not sufficient: before
// transaction version 2 a producer keeps its epoch, and a coordinator that has lost records can assign an epoch twice.
type Transaction struct {
	// Epoch is the producer epoch of the open transaction.
	Epoch int16
	// First is the offset of the transaction's first batch, or NoOffset if no transaction is open.
	First kafka.Offset
	// LeaderEpoch is the leader epoch of that batch, or NoEpoch if it is unknown. It distinguishes batches that had the same offset before and after a
	// truncation. Without a batch it is the current leader epoch, because each replica numbers its own guards.
	LeaderEpoch kafka.LeaderEpoch
	// Guard is set if no transaction is open but one is being verified, which a marker would also end.
	Guard kafka.Guard
}

// Open reports whether the transaction has a batch in the partition.
func (t Transaction) Open() bool { return t.First != kafka.NoOffset }

// Transaction returns a producer's current transaction. The caller fills in LeaderEpoch, which the state does not have.
func (s *State) Transaction(id kafka.ProducerID) Transaction {
	t := Transaction{Epoch: NoEpoch, First: kafka.NoOffset, LeaderEpoch: kafka.NoEpoch}
	if e := s.producers[id]; e != nil && e.TransactionFirst != kafka.NoOffset {
		t.Epoch, t.First = e.Epoch, e.TransactionFirst
	} else if g := s.guarded[id]; g != nil {
		t.Guard = g.guard
	}
	return t
}

// SetEnds restricts the marker of the current append to one transaction, unless t is nil. It must be called after Begin.
func (s *State) SetEnds(t *Transaction) { s.pending.ends = t }

// checkEnds rejects a marker if the producer's transaction has changed since the marker's sender looked it up. From transaction version 2, a marker
// does not end the verification of the next transaction (dropGuard), so a new guard is no change.
func (s *State) checkEnds(id kafka.ProducerID, transactionVersion int16) error {
	want := s.pending.ends
	if want == nil {
		return nil
	}
	if now := s.Transaction(id); now.First != want.First || now.Guard != want.Guard && transactionVersion < 2 {
		return errcode.New(errcode.ConcurrentTransactions, "the marker for producer %d was written for another transaction than its current one", id)
	}
	return nil
}

// Adopt lets the batch that is being verified continue t, which is an open transaction of an earlier epoch. The next marker then ends both.
func (s *State) Adopt(id kafka.ProducerID, t Transaction) {
	if g := s.guarded[id]; g != nil {
		g.adopted = &t
	}
}

// checkOlderEnded rejects a verified batch while a transaction of an earlier epoch is open, because the next marker would end both. The producer
// retries after this error, and the leader ends the older transaction when it verifies the retry.
func (s *State) checkOlderEnded(u *update, v batch.View) error {
	if s.pending.guard == 0 || u.TransactionFirst == kafka.NoOffset || v.ProducerEpoch() == u.Epoch {
		return nil
	}
	if g := s.guarded[u.ID]; g != nil && g.adopted != nil && g.adopted.First == u.TransactionFirst {
		return nil
	}
	return errcode.New(errcode.NotEnoughReplicas, "producer %d sent epoch %d while its transaction of epoch %d from offset %d is open",
		u.ID, v.ProducerEpoch(), u.Epoch, u.TransactionFirst)
}
