// Package history is the oracle of the tests that observe a cluster through its clients. It records what the clients have sent, what the cluster has
// acknowledged and what it may have deleted, and judges what the clients read. It uses none of the server's logic, and takes all times as arguments.
//
// Model has the rules for records and transactions, and applies them while the clients run. History and Transactions collect the results of a test that
// deletes no records, and replay them into a Model at the end. Group, Commits, Owners and Shares check groups, and Lifetimes checks objects that expire.
package history

import (
	"fmt"
	"hash/crc32"
	"sync"
	"time"
)

// Check names a rule.
type Check string

// The checks of records.
const (
	Lost       Check = "lost-record"
	Altered    Check = "altered-record"
	Duplicated Check = "duplicate-record"
	Reordered  Check = "reordered-records"
	Revived    Check = "revived-record"
	DirtyRead  Check = "aborted-record"
)

// Model holds topics that can share transactions. It and all of its parts are safe for concurrent use.
type Model struct {
	fail func(check Check, format string, args ...any)

	mu     sync.Mutex
	lastID ID
}

// NewModel returns an empty model that calls fail for each violation.
func NewModel(fail func(check Check, format string, args ...any)) *Model { return &Model{fail: fail} }

// ID identifies a record in the whole model. IDs increase in the order in which records are sent.
type ID int64

// Offset is a position in a partition.
type Offset int64

const unknownOffset Offset = -1

// Record is a record as a client sends or reads it. A nil value is a tombstone.
type Record struct {
	ID        ID
	Offset    Offset
	Key       string
	Value     []byte
	Timestamp time.Time
}

// Producer stands for one instance of an idempotent producer, whose records must stay in order.
type Producer struct{ Name string }

// write is a record that a producer has sent. Its offset is known once it has been acknowledged or read.
type write struct {
	content
	id          ID
	offset      Offset
	producer    *Producer
	transaction *Transaction // nil outside a transaction
	// maybeUnmirrored is true from a failover that may have left the record behind until it is read again.
	maybeUnmirrored bool
	// unseen is true for an unacknowledged value that an audit should have found. It was never written, or a later record has replaced it.
	unseen bool
}

type content struct {
	key         string
	tombstone   bool
	size        int64
	checksum    uint32
	timestampMs int64
}

// recordOverhead is an upper bound of what a record adds to a log besides its key and value: its headers, a batch of its own, and transaction markers.
const recordOverhead = 320

func contentOf(r Record) content {
	return content{r.Key, r.Value == nil, int64(len(r.Key)+len(r.Value)) + recordOverhead, crc32.ChecksumIEEE(r.Value), r.Timestamp.UnixMilli()}
}

func (w *write) sent() time.Time { return time.UnixMilli(w.timestampMs) }

// String identifies the record in a violation.
func (w *write) String() string {
	if w.sent().Equal(untimed) {
		return fmt.Sprintf("%s (offset %d)", w.key, w.offset)
	}
	noun := "record"
	if w.tombstone {
		noun = "tombstone"
	}
	return fmt.Sprintf("%s %d (offset %d, key %s, sent at %s by %s)", noun, w.id, w.offset, w.key, w.sent().Format("15:04:05.000"), w.producer.Name)
}

func (w *write) outcome() outcome {
	if w.transaction == nil {
		return committed
	}
	return w.transaction.outcome
}

type outcome int

const (
	open      outcome = iota // no commit was requested, so the records must not be visible
	undecided                // a commit was requested, and the first reader reveals its result
	committed
	aborted // a reader has passed one of the records without receiving it
)

// Transaction is a set of records that must become visible together or not at all.
type Transaction struct {
	model   *Model
	outcome outcome
	omitted string // the evidence that it was aborted
}

// Begin starts a transaction. One that is aborted or abandoned needs no further call.
func (m *Model) Begin() *Transaction { return &Transaction{model: m} }

// Committing must be called before the commit is requested.
func (t *Transaction) Committing() {
	t.model.mu.Lock()
	defer t.model.mu.Unlock()
	if t.outcome == open {
		t.outcome = undecided
	}
}

// Committed reports that the commit was acknowledged.
func (t *Transaction) Committed() {
	t.model.mu.Lock()
	defer t.model.mu.Unlock()
	if t.outcome == aborted {
		t.model.fail(Lost, "a commit was acknowledged, but %s", t.omitted)
	}
	t.outcome = committed
}
