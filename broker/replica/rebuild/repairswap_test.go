package rebuild

import (
	"testing"
	"time"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
)

func TestSwapReliesOnlyOnSetAsideRecordsThatWillLast(t *testing.T) {
	l := new(storage.Log)
	for name, c := range map[string]struct {
		done, needed core.Commitment
		age          time.Duration
		want         bool
	}{
		"recent":                   {core.PossiblyCommitted, core.PossiblyCommitted, time.Second, true},
		"may have expired":         {core.PossiblyCommitted, core.PossiblyCommitted, time.Hour, false},
		"committed since then":     {core.PossiblyCommitted, core.Committed, time.Second, false},
		"committed, never expires": {core.Committed, core.Committed, 1000 * time.Hour, true},
	} {
		done := &preservedPrefix{log: l, end: 10, commitment: c.done}
		if got := done.covers(l, 10, c.needed, c.age.Milliseconds()); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
		if done.covers(l, 11, c.needed, 0) || done.covers(new(storage.Log), 10, c.needed, 0) {
			t.Errorf("%s: the records cover later offsets or another log", name)
		}
	}
}
