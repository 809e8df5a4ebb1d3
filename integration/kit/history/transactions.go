package history

import (
	"fmt"
	"maps"
	"slices"
	"strings"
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

// ParseCopy parses a record value.
func ParseCopy(value string) (c Copy, err error) {
	if _, err = fmt.Sscanf(value, "%s %d %d %d", &c.Transaction, &c.Of.Partition, &c.Of.Offset, &c.Part); err != nil {
		return Copy{}, fmt.Errorf("invalid copy record %q: %w", value, err)
	}
	return c, nil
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
	// Committed holds the committed copies.
	Committed map[Position]Copy
	// Read lists the input records. Offsets holds the committed offsets of the copiers' group.
	Read    []Position
	Offsets map[int32]int64
}

// Check compares the history with the final state of a cluster and returns the violations, sorted. Violations use the names from Jepsen's checkers if
// they have an equivalent.
func (h *Transactions) Check(o Copied) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := slices.Concat(h.checkAtomic(o), h.checkOnce(o), checkOrder(streams(o.Committed)))
	slices.Sort(out)
	return out
}

// checkAtomic finds transactions with missing or unexpected committed records.
func (h *Transactions) checkAtomic(o Copied) (out []string) {
	committedCount := map[string]int{}
	present := map[Copy]bool{}
	for at, c := range o.Committed {
		if !h.sent[c] {
			out = append(out, fmt.Sprintf("unsent: %v is at %v but was never sent", c, at))
		}
		if present[c] {
			out = append(out, fmt.Sprintf("duplicate: %v appears more than once", c))
			continue
		}
		present[c] = true
		committedCount[c.Transaction]++
	}
	all := map[string]int{}
	for c := range h.sent {
		all[c.Transaction]++
	}
	for name, n := range committedCount {
		switch {
		case h.outcomes[name] == NotRequested:
			out = append(out, fmt.Sprintf("aborted-write: %d records of %s are committed, but the transaction is open or aborted", n, name))
		case n < all[name]:
			out = append(out, fmt.Sprintf("partial-transaction: %d of the %d records of %s are committed", n, all[name], name))
		}
	}
	for name, o := range h.outcomes {
		if o == Acknowledged && committedCount[name] == 0 && all[name] > 0 {
			out = append(out, fmt.Sprintf("lost-transaction: %s was acknowledged as committed, but all of its %d records are missing", name, all[name]))
		}
	}
	return out
}

// checkOnce finds input records that were copied twice, or whose copies are inconsistent with the group's committed offsets.
func (h *Transactions) checkOnce(o Copied) (out []string) {
	by := map[Position]map[string]bool{}
	for _, c := range o.Committed {
		if by[c.Of] == nil {
			by[c.Of] = map[string]bool{}
		}
		by[c.Of][c.Transaction] = true
	}
	for _, at := range o.Read {
		passed, names := at.Offset < o.Offsets[at.Partition], slices.Sorted(maps.Keys(by[at]))
		switch {
		case len(names) > 1:
			out = append(out, fmt.Sprintf("copied-twice: the record at %v was copied by %s", at, strings.Join(names, " and ")))
		case passed && len(names) == 0:
			out = append(out, fmt.Sprintf("offset-without-output: the committed offset is %d, but the record at %v has no copy",
				o.Offsets[at.Partition], at))
		case !passed && len(names) == 1:
			out = append(out, fmt.Sprintf("output-without-offset: %s copied the record at %v, but the committed offset is %d", names[0], at,
				o.Offsets[at.Partition]))
		}
	}
	return out
}

// streams converts copies to the sender-number form that checkOrder expects. The sender is the input partition and part, and the number is the input
// offset. Each output partition must preserve that order.
func streams(committed map[Position]Copy) map[Position]string {
	named := map[Position]string{}
	for at, c := range committed {
		named[at] = fmt.Sprintf("%d/%d-%d", c.Of.Partition, c.Part, c.Of.Offset)
	}
	return named
}
