package core

import (
	"testing"

	"kvorum/broker/deletion"
	"kvorum/internal/kafka"
)

// respond passes a response to a follower of epoch 3 whose log has the offsets 10 to 50, all of epoch 2.
func respond(t *testing.T, f *Follower, a FetchResponse) LogChange {
	t.Helper()
	at := Position{LogStart: 10, End: 50, HighWatermark: 50, LastEpoch: 2, Note: deletion.LegacyNote(10, 2)}
	requested, _ := f.NextFetch(at)
	a.Diverging.Epoch = kafka.NoEpoch
	d, ok := f.HandleResponse(requested, a, at, func(kafka.LeaderEpoch) kafka.EpochOffset { return kafka.EpochOffset{Epoch: 2, Offset: 50} })
	if !ok {
		t.Fatalf("%+v was ignored", a)
	}
	return d
}

func TestRestartSetsAsideWhatTheLeaderCannotProveDeleted(t *testing.T) {
	proven := func(to kafka.Offset) *deletion.Note {
		return &deletion.Note{State: deletion.LegacyNote(to, 3).StartingAt(90)}
	}
	for name, c := range map[string]struct {
		note     *deletion.Note
		discards Commitment
		from     kafka.Offset
	}{
		"proven":                   {proven(90), Uncommitted, 50},
		"proven past the follower": {proven(50), Uncommitted, 50},
		"partly proven":            {proven(30), Committed, 30},
		"unproven":                 {proven(0), Committed, 10},
		"a leader without notes":   {nil, Uncommitted, 50},
	} {
		d := respond(t, NewFollower(3), FetchResponse{OutOfRange: true, LogStart: 90, LogEnd: 100, Note: c.note})
		if !d.Restart || d.To != 90 || d.Discards != c.discards || d.DiscardsFrom != c.from {
			t.Errorf("%s: got %+v", name, d)
		}
	}
}

func TestStaleFollowerAppendsNothingUntilItIsRebuiltOrHasAnotherLeader(t *testing.T) {
	purged := &deletion.Note{State: deletion.State{Purge: deletion.Purge{}.Complete(70, 1)}}
	for name, resume := range map[string]func(*Follower){"rebuilt": (*Follower).Rebuilt, "elected": func(f *Follower) { f.Elected(4) }} {
		f := NewFollower(3)
		for _, first := range []bool{true, false} {
			if d := respond(t, f, FetchResponse{HighWatermark: 100, Records: true, Note: purged}); d.Append || d.Rebuild != first || !f.Stale() || d.Note == nil {
				t.Fatalf("got %+v", d)
			}
		}
		if resume(f); f.Stale() {
			t.Errorf("%s: the follower is still stale", name)
		}
	}
}

func TestLeaderWithoutNotesProvesTheStartThatAFollowerShares(t *testing.T) {
	f := NewFollower(3)
	at := Position{LogStart: 10, End: 50, HighWatermark: 50, LastEpoch: 2, Note: deletion.Note{State: deletion.State{Start: 10, Inherited: 10}}}
	requested, _ := f.NextFetch(at)
	d, _ := f.HandleResponse(requested, FetchResponse{Diverging: kafka.EpochOffset{Epoch: kafka.NoEpoch}, LogStart: 10, HighWatermark: 50}, at, nil)
	if d.Note == nil || d.Note.Proven() != 10 {
		t.Errorf("got %+v", d)
	}
}

func TestRestartSetsADivergedTailAsideWithoutAnAlarm(t *testing.T) {
	f, at := NewFollower(7), Position{End: 50, HighWatermark: 30, LastEpoch: 5}
	requested, _ := f.NextFetch(at)
	a := FetchResponse{OutOfRange: true, LogStart: 60, LogEnd: 60, Note: new(deletion.LegacyNote(60, 4))}
	d, _ := f.HandleResponse(requested, a, at, func(kafka.LeaderEpoch) kafka.EpochOffset { return kafka.EpochOffset{Epoch: 4, Offset: 40} })
	if !d.Restart || d.DiscardsFrom != 40 || d.Discards != PossiblyCommitted {
		t.Errorf("got %+v", d)
	}
}

func TestTailBelowALateEpochStartIsTruncatedOnce(t *testing.T) {
	f := NewFollower(7)
	a := FetchResponse{Diverging: kafka.EpochOffset{Epoch: kafka.NoEpoch}, Records: true, Note: &deletion.Note{State: deletion.State{LateEpochStart: 50}}}
	for _, c := range []struct {
		end      kafka.Offset
		truncate bool
	}{{50, true}, {30, false}, {40, false}} {
		at := Position{End: c.end, HighWatermark: 30, LastEpoch: 5}
		requested, _ := f.NextFetch(at)
		if d, _ := f.HandleResponse(requested, a, at, nil); d.Truncate != c.truncate || d.Append == c.truncate || d.Truncate && d.To != 30 {
			t.Errorf("at offset %d, got %+v", c.end, d)
		}
	}
}
