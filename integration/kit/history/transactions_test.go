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
	placed := func(all []Copy, from int64) map[Position]Copy {
		at := map[Position]Copy{}
		for _, c := range all {
			at[Position{int32(c.Part), from + c.Of.Offset}] = c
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
		{"lost-transaction: t2", func(_ *Transactions, o *Copied) { clear(o.Committed); clear(o.Offsets) }},
		{"partial-transaction: 3 of the 4", func(_ *Transactions, o *Copied) { delete(o.Committed, Position{1, 3}) }},
		{"aborted-write: 4 records of t2", func(h *Transactions, _ *Copied) { h.Committed("t2", NotRequested) }},
		{"unsent: t2 0 7 0", func(_ *Transactions, o *Copied) { o.Committed[Position{1, 9}] = Copy{"t2", Position{0, 7}, 0} }},
		{"duplicate: t2 0 1 1", func(_ *Transactions, o *Copied) { o.Committed[Position{1, 9}] = committed[3] }},
		{"copied-twice: the record at {0 0} was copied by t1 and t2", func(h *Transactions, o *Copied) {
			h.Committed("t1", Acknowledged)
			for at, c := range placed(aborted, 0) {
				o.Committed[at] = c
			}
		}},
		{"offset-without-output: the committed offset is 3", func(_ *Transactions, o *Copied) { o.Read, o.Offsets[0] = append(o.Read, Position{0, 2}), 3 }},
		{"output-without-offset: t2", func(_ *Transactions, o *Copied) { o.Offsets[0] = 1 }},
		{"nonmonotonic-send: 0/1-0", func(_ *Transactions, o *Copied) {
			o.Committed[Position{1, 2}], o.Committed[Position{1, 3}] = committed[3], committed[1]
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
		if got := strings.Join(h.Check(o), "\n"); c.want == "" && got != "" || !strings.HasPrefix(got, c.want) || strings.Contains(got, "\n") {
			t.Errorf("want %q, got\n%s", c.want, got)
		}
	}
}

func TestParseCopy(t *testing.T) {
	c := Copy{"copier1-2-3", Position{4, 5}, 1}
	if got, err := ParseCopy(c.String()); err != nil || got != c {
		t.Errorf("round trip of %v: got %v, %v", c, got, err)
	}
	if c, err := ParseCopy("sender0-1"); err == nil {
		t.Errorf("invalid value parsed as %v, want an error", c)
	}
}
