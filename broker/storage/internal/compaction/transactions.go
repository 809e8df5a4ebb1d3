package compaction

import (
	"fmt"
	"slices"

	"kvorum/broker/storage/internal/index"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// Transactions tracks transactions as the cleaner reads a log (Cleaner.CleanedTransactionMetadata). It determines whether a batch belongs to
// an aborted transaction, and whether a marker's transaction still has records.
type Transactions struct {
	pending   []index.AbortedTransaction // not reached yet, sorted by first offset
	aborted   map[kafka.ProducerID]*abortedTransaction
	committed map[kafka.ProducerID]bool
	// Ended is called at the marker of each aborted transaction that still has batches in the log. It may be nil.
	Ended func(index.AbortedTransaction) error
}

type abortedTransaction struct {
	index.AbortedTransaction
	seen bool // at least one of its batches was read
}

// NewTransactions returns the state for the start of a pass over a log.
func NewTransactions() *Transactions {
	return &Transactions{aborted: map[kafka.ProducerID]*abortedTransaction{}, committed: map[kafka.ProducerID]bool{}}
}

// Expect registers the aborted transactions of the upcoming batches.
func (c *Transactions) Expect(list []index.AbortedTransaction) {
	for _, a := range list {
		i := len(c.pending)
		for i > 0 && c.pending[i-1].First > a.First {
			i--
		}
		c.pending = slices.Insert(c.pending, i, a)
	}
}

// Read processes the next batch and reports whether the entire batch may be discarded. That applies to the records of an aborted transaction, and to
// a marker whose transaction has no records left.
func (c *Transactions) Read(v batch.View) (discardable bool, err error) {
	for len(c.pending) > 0 && c.pending[0].First <= v.LastOffset() {
		a := c.pending[0]
		c.pending = c.pending[1:]
		if c.aborted[a.Producer] == nil {
			c.aborted[a.Producer] = &abortedTransaction{AbortedTransaction: a}
		}
	}
	if v.Control() {
		return c.readMarker(v)
	}
	if !v.Transactional() {
		return false, nil
	}
	if a := c.aborted[v.ProducerID()]; a != nil {
		a.seen = true
		return true, nil
	}
	c.committed[v.ProducerID()] = true
	return false, nil
}

func (c *Transactions) readMarker(v batch.View) (bool, error) {
	if v.Count() == 0 {
		return true, nil // emptied by an earlier round
	}
	m, ok, err := v.EndTxn()
	if err != nil || !ok {
		return false, err
	}
	id := v.ProducerID()
	if m.Commit {
		had := c.committed[id]
		delete(c.committed, id)
		return !had, nil
	}
	a := c.aborted[id]
	delete(c.aborted, id)
	if a == nil || !a.seen {
		return true, nil
	}
	if c.Ended != nil {
		if err := c.Ended(a.AbortedTransaction); err != nil {
			return false, fmt.Errorf("index the aborted transaction of producer %d at offset %d: %w", id, a.First, err)
		}
	}
	return false, nil
}
