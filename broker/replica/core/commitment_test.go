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

func TestDivergedTail(t *testing.T) {
	for name, c := range map[string]struct {
		Divergence
		from kafka.Offset
		want Commitment
	}{
		"above the high watermark":       {Divergence{Shared: 55, TruncateTo: 60, HighWatermark: 50}, 55, PossiblyCommitted},
		"below the high watermark":       {Divergence{Shared: 45, TruncateTo: 60, HighWatermark: 50}, 45, Committed},
		"earlier late epoch start":       {Divergence{Shared: 55, TruncateTo: 60, HighWatermark: 50, LateEpochStart: 20}, 55, PossiblyCommitted},
		"start of an epoch is compacted": {Divergence{Shared: 60, TruncateTo: 60, HighWatermark: 50, LateEpochStart: 62}, 50, PossiblyCommitted},
		"whole epoch is compacted":       {Divergence{Shared: 50, TruncateTo: 60, HighWatermark: 60, LateEpochStart: 60}, 50, PossiblyCommitted},
		"leader lacks committed records": {Divergence{Shared: 50, TruncateTo: 55, HighWatermark: 60, LateEpochStart: 60}, 50, Committed},
	} {
		if from, got := c.Tail(); from != c.from || got != c.want {
			t.Errorf("%s: got offset %d and %v, want %d and %v", name, from, got, c.from, c.want)
		}
	}
}
