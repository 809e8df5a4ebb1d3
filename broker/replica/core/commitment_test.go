package core

import (
	"testing"

	"kvorum/broker/deletion"
	"kvorum/internal/kafka"
)

func TestTruncatedRecordsAreClassified(t *testing.T) {
	at := Position{End: 100, HighWatermark: 80, LastEpoch: 4}
	ends := func(kafka.LeaderEpoch) kafka.EpochOffset { return kafka.EpochOffset{Epoch: 4, Offset: 100} }
	take := func(a FetchResponse) LogChange {
		f := NewFollower(5)
		ask, _ := f.NextFetch(at)
		d, _ := f.HandleResponse(ask, a, at, ends)
		return d
	}
	for to, want := range map[kafka.Offset]Commitment{0: Committed, 79: Committed, 80: PossiblyCommitted, 99: PossiblyCommitted} {
		for _, a := range []FetchResponse{{Diverging: kafka.EpochOffset{Epoch: 4, Offset: to}}, {OutOfRange: true, LogEnd: to}} {
			if d := take(a); !d.Truncate || d.To != to || d.Discards != want {
				t.Errorf("%+v leads to %+v, want commitment %d", a, d, want)
			}
		}
	}
	if d := take(FetchResponse{Diverging: kafka.EpochOffset{Epoch: 4, Offset: 100}}); !d.Truncate || d.Discards != Uncommitted {
		t.Errorf("a truncation that removes no record sets records aside: %+v", d)
	}
}

// A repair copy cannot reach an offset beyond the leader's log, and must reach the offset of a truncation that corruption prevents.
func TestTruncationEndsWithinTheLeadersLog(t *testing.T) {
	ends := func(kafka.LeaderEpoch) kafka.EpochOffset { return kafka.EpochOffset{Epoch: 1, Offset: 100} }
	for leaderEnd, want := range map[kafka.Offset]kafka.Offset{60: 60, 105: 100} {
		if to := truncation(kafka.EpochOffset{Epoch: 2, Offset: leaderEnd}, Position{End: 110, LastEpoch: 3}, ends); to != want {
			t.Errorf("the leader's epoch ends at %d: got %d, want %d", leaderEnd, to, want)
		}
	}
}

func TestATailThatTheLeaderCannotCompareIsNotTakenAsCommitted(t *testing.T) {
	ends := func(kafka.LeaderEpoch) kafka.EpochOffset { return kafka.EpochOffset{Epoch: 4, Offset: 100} }
	unproven, proven := deletion.Note{State: deletion.State{Start: 100}}, deletion.LegacyNote(100, 5)
	for _, c := range []struct {
		name              string
		highWatermark     kafka.Offset
		note              deletion.Note
		restart, setAside bool
	}{
		{"an unproven start", 80, unproven, true, true},
		{"an unproven start, and only committed records", 100, unproven, false, false},
		{"a proven start", 80, proven, true, false},
	} {
		f, at := NewFollower(5), Position{End: 100, HighWatermark: c.highWatermark, LastEpoch: 4}
		ask, _ := f.NextFetch(at)
		a := FetchResponse{Diverging: kafka.EpochOffset{Epoch: kafka.NoEpoch}, LogStart: 100, HighWatermark: 120, Records: true, Note: &c.note}
		if d, _ := f.HandleResponse(ask, a, at, ends); d.Restart != c.restart || d.Append == c.restart || (d.Discards != Uncommitted) != c.setAside {
			t.Errorf("%s: got %+v", c.name, d)
		}
	}
}

func TestUnionOfDiscardsRetainsBoth(t *testing.T) {
	for _, c := range []struct{ a, b, want Discard }{
		{Discard{}, Discard{}, Discard{}},
		{Discard{}, Discard{60, PossiblyCommitted}, Discard{60, PossiblyCommitted}},
		{Discard{10, Committed}, Discard{60, PossiblyCommitted}, Discard{10, Committed}},
		{Discard{10, PossiblyCommitted}, Discard{60, Committed}, Discard{10, Committed}},
	} {
		for _, got := range []Discard{c.a.Union(c.b), c.b.Union(c.a)} {
			if got != c.want {
				t.Errorf("the union of %v and %v is %v, want %v", c.a, c.b, got, c.want)
			}
		}
	}
}
