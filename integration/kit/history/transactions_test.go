package history

import (
	"strings"
	"testing"
)

// TestCheckTransactions runs the checker on valid histories and on each kind of violation. The base history has two input records, an aborted
// transaction, and a later transaction that copies both records.
func TestCheckTransactions(t *testing.T) {
	one, two := Position{0, 0}, Position{0, 1}
	copies := func(transaction string, of ...Position) (all []Copy) {
		for _, at := range of {
			all = append(all, Copy{transaction, at, 0}, Copy{transaction, at, 1})
		}
		return all
	}
	committed, aborted := copies("t2", one, two), copies("t1", one)
	// placed assigns positions to copies, starting at offset from: part 0 in partition 0, and part 1 in partition 1.
	placed := func(all []Copy, from int64) map[Position]string {
		at := map[Position]string{}
		for _, c := range all {
			at[Position{int32(c.Part), from + c.Of.Offset}] = c.String()
		}
		return at
	}
	for _, c := range []struct {
		want string
		do   func(h *Transactions, o *Copied)
	}{
		{"", func(*Transactions, *Copied) {}},
		{"", func(h *Transactions, _ *Copied) { h.Committed("t2", Maybe) }}, // the response was lost
		{"", func(_ *Transactions, o *Copied) { o.Read = append(o.Read, Position{0, 2}) }},
		{"lost-record: unread-0: the consumer lacks t2 0 0 0", func(_ *Transactions, o *Copied) { clear(o.Committed); clear(o.Offsets) }},
		{"lost-record: unread-0: the consumer lacks t2 0 1 1", func(_ *Transactions, o *Copied) { delete(o.Committed, Position{1, 3}) }},
		{"lost-record: unread-0", func(h *Transactions, o *Copied) { h.Committed("t2", Maybe); delete(o.Committed, Position{1, 3}) }},
		{"", func(h *Transactions, o *Copied) { h.Committed("t2", Maybe); clear(o.Committed); clear(o.Offsets) }},
		{"aborted-record: partition-0: the consumer has t2 0 0 0", func(h *Transactions, _ *Copied) { h.Committed("t2", NotRequested) }},
		{"altered-record: partition-1", func(_ *Transactions, o *Copied) { o.Committed[Position{1, 9}] = "t2 0 7 0" }},
		{"duplicate-record: partition-1: the consumer has t2 0 1 1", func(_ *Transactions, o *Copied) { o.Committed[Position{1, 9}] = committed[3].String() }},
		{"copied-twice: input-0: the copier continues at offset 0", func(h *Transactions, o *Copied) {
			h.Committed("t1", Acknowledged)
			for at, c := range placed(aborted, 0) {
				o.Committed[at] = c
			}
		}},
		{"lost-record: input-0", func(_ *Transactions, o *Copied) { o.Read, o.Offsets[0] = append(o.Read, Position{0, 2}), 3 }},
		{"copied-twice: input-0: the copier continues at offset 1", func(_ *Transactions, o *Copied) { o.Offsets[0] = 1 }},
		{"reordered-records: partition-1", func(_ *Transactions, o *Copied) {
			o.Committed[Position{1, 2}], o.Committed[Position{1, 3}] = committed[3].String(), committed[1].String()
		}},
	} {
		h := NewTransactions()
		for _, sent := range append(aborted, committed...) {
			h.Writes(sent)
		}
		h.Committed("t1", Maybe)
		h.Committed("t1", NotRequested)
		h.Committed("t2", Maybe)
		h.Committed("t2", Acknowledged)
		o := Copied{Committed: placed(committed, 2), Read: []Position{one, two}, Offsets: map[int32]int64{0: 2}}
		c.do(h, &o)
		if got := strings.Join(h.Check(o), "\n"); c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("want %q, got\n%s", c.want, got)
		}
	}
}
