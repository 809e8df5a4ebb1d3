package history

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
)

// Copy is an output record of a transaction: one of several copies of an input record. It is encoded in the record value, so each record identifies
// its transaction and its input.
type Copy struct {
	Transaction string   // unique name without spaces
	Of          Position // position of the input record
	Part        int      // starts at 0
}

// String returns the record value.
func (c Copy) String() string {
	return fmt.Sprintf("%s %d %d %d", c.Transaction, c.Of.Partition, c.Of.Offset, c.Part)
}

// Transactions is the history of a transactional copy workload. Each copier consumes records, produces several copies of each in one transaction, and
// commits its consumer offsets in the same transaction. Transactions is safe for concurrent use.
type Transactions struct {
	mu       sync.Mutex
	sent     map[Copy]bool
	outcomes map[string]Outcome // commit outcome by transaction
}

// NewTransactions returns an empty history.
func NewTransactions() *Transactions {
	return &Transactions{sent: map[Copy]bool{}, outcomes: map[string]Outcome{}}
}

// Writes records that a transaction is about to write a copy.
func (h *Transactions) Writes(c Copy) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sent[c] = true
}

// Committed records the commit outcome of a transaction. Record Maybe before sending the commit, and NotRequested if the client learns that the
// transaction was aborted.
func (h *Transactions) Committed(transaction string, o Outcome) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.outcomes[transaction] = o
}

// Counts returns the number of acknowledged commits and the number of copies sent.
func (h *Transactions) Counts() (committed, copies int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, o := range h.outcomes {
		if o == Acknowledged {
			committed++
		}
	}
	return committed, len(h.sent)
}

// Copied is the final state of a cluster after a copy workload.
type Copied struct {
	// Committed holds the values that a read_committed consumer receives.
	Committed map[Position]string
	// Read lists the input records. Offsets holds the committed offsets of the copiers' group.
	Read    []Position
	Offsets map[int32]int64
}

// Check compares the history with the final state of a cluster and returns the violations, sorted.
func (h *Transactions) Check(o Copied) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	r, transactions := newReplay(), map[string]*Transaction{}
	var sent []numbered
	copies := map[int32]map[CopiedRange]bool{} // by input partition
	for c := range h.sent {
		t := cmp.Or(transactions[c.Transaction], r.model.Begin())
		transactions[c.Transaction], t.outcome = t, [...]outcome{NotRequested: open, Maybe: undecided, Acknowledged: committed}[h.outcomes[c.Transaction]]
		// Each output partition must preserve the order of an input partition.
		sent = append(sent, numbered{c.String(), fmt.Sprint(c.Of.Partition, "/", c.Part), c.Of.Offset, t})
		if copies[c.Of.Partition] == nil {
			copies[c.Of.Partition] = map[CopiedRange]bool{}
		}
		copies[c.Of.Partition][CopiedRange{Transaction: t, First: Offset(c.Of.Offset), End: Offset(c.Of.Offset + 1)}] = true
	}
	r.audit(sent, nil, o.Committed)
	input, partitions := r.topic("input"), map[int32]*Partition{}
	for _, at := range o.Read {
		p := input(at.Partition)
		p.Acknowledged(p.Sending(Record{Key: "the copy of an input record", Timestamp: untimed}, &Producer{}, nil), Offset(at.Offset))
		partitions[at.Partition] = p
	}
	for index, p := range partitions {
		ranges := slices.SortedFunc(maps.Keys(copies[index]), func(a, b CopiedRange) int { return cmp.Compare(a.First, b.First) })
		// The group's offset is where the next transaction would start.
		next := Offset(max(o.Offsets[index], 0))
		p.AuditCopies(append(ranges, CopiedRange{Transaction: &Transaction{outcome: committed}, First: next, End: next}), untimed)
	}
	return slices.Sorted(slices.Values(r.violations))
}
