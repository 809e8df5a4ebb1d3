package core

import (
	"testing"

	"kvorum/internal/kafka"
)

// Each patch starts at offset 10, and has one character for each offset of producer 1: a committed (d), aborted (x) or undecided (?) batch, a commit (C), an
// abort (A), an empty marker (E), a skipped offset (s) or a gap (.). A bar changes the source. In the result, a dropped batch is a gap, and an exclamation
// mark follows risky edits.
func TestLedgerPreservesTheOutcomesOfTransactions(t *testing.T) {
	commit, abort := Sequel{Marker: CommitMarker}, Sequel{Marker: AbortMarker}
	for name, test := range map[string]struct {
		patch, want string
		indexed     []Abort
		next        Sequel
		purged      kafka.Offset
		openBefore  bool
	}{
		"aborted batch in the index":              {patch: "xA", want: "xA", indexed: []Abort{{1, 10, 11}}},
		"aborted batch that the index lacks":      {patch: "xAdC", want: ".AdC"},
		"abort marker that the source lacks":      {patch: ".dC", want: "AdC", indexed: []Abort{{1, 5, 10}}, openBefore: true},
		"abort marker that the source emptied":    {patch: "EdC", want: "AdC", indexed: []Abort{{1, 5, 10}}, openBefore: true},
		"commit follows in the log":               {patch: "d", want: "d", next: commit, purged: 20},
		"only an abort follows":                   {patch: "d", want: ".", next: abort, purged: 20},
		"the log has purged the commit":           {patch: "d", want: ".", purged: 20},
		"transaction is open":                     {patch: "?", want: "?", next: Sequel{Open: true, First: 10}},
		"only a later transaction is open":        {patch: "d", want: ".", next: Sequel{Open: true, First: 30}, purged: 20},
		"corruption may hide the commit":          {patch: "d", want: "d!", next: Sequel{Hidden: true}, purged: 20},
		"the source's own marker decides":         {patch: "?C", want: "?C", purged: 20},
		"another source's marker does not":        {patch: "?|C", want: ".C!", purged: 20},
		"a skip may have hidden the abort":        {patch: "?sC", want: ".sC!"},
		"also if the commit follows the patch":    {patch: "?s", want: ".s!", next: commit},
		"a skip changes no known outcome":         {patch: "dsC", want: "dsC"},
		"no marker can be missing":                {patch: "?", want: "?", next: commit},
		"earlier batches get a later commit":      {patch: ".", want: ".", next: commit, openBefore: true},
		"earlier batches get their commit back":   {patch: ".E", want: ".C", openBefore: true},
		"earlier batches need a commit somewhere": {patch: "..A", want: "C.A!", openBefore: true},
	} {
		l, stretch := NewLedger(10, test.indexed), 0
		var got []byte
		for _, c := range []byte(test.patch) {
			at := kafka.Offset(10 + len(got))
			if c == '|' {
				stretch++
				continue
			}
			if c == 's' {
				l.ObserveSkip()
			}
			if got = append(got, c); c != '.' {
				kind := map[byte]Kind{'d': Data, 'x': Data, '?': Data, 'C': CommitMarker, 'A': AbortMarker, 'E': EmptyMarker}[c]
				l.Observe(Batch{Range{at, at + 1}, kind, 1, map[byte]Outcome{'d': Committed, 'x': Aborted}[c], stretch})
			}
		}
		l.Reach(kafka.Offset(10 + len(got)))
		s := Surroundings{Purged: test.purged, EverCleaned: true, Sequels: map[kafka.ProducerID]Sequel{1: test.next}}
		if test.openBefore {
			s.OpenBefore = []kafka.ProducerID{1}
		}
		edits := l.Close(s)
		for i := range got {
			if edits.Dropped.Has(kafka.Offset(10 + i)) {
				got[i] = '.'
			}
		}
		for _, m := range edits.Markers {
			got[m.At-10] = map[bool]byte{true: 'C', false: 'A'}[m.Commit]
		}
		if edits.Risky {
			got = append(got, '!')
		}
		if string(got) != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}
