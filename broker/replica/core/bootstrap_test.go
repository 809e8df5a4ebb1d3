package core

import (
	"slices"
	"testing"

	"kvorum/internal/kafka"
)

func TestBootstrapCandidates(t *testing.T) {
	for name, c := range map[string]struct {
		tiers      LeaderTiers
		end        kafka.Offset
		lastTiered bool
		want       []kafka.Offset
	}{
		"local start first":        {LeaderTiers{10, 40, 59}, 10, false, []kafka.Offset{39, 59}},
		"last tiered first":        {LeaderTiers{10, 40, 59}, 10, true, []kafka.Offset{59, 39}},
		"tiers do not overlap":     {LeaderTiers{10, 40, 39}, 10, true, []kafka.Offset{39}},
		"last tiered is unknown":   {LeaderTiers{10, 40, -1}, 10, true, []kafka.Offset{39}},
		"optional":                 {LeaderTiers{10, 10, 59}, 10, true, []kafka.Offset{59}},
		"the leader has the rest":  {LeaderTiers{10, 40, 59}, 40, false, nil},
		"remote records were gone": {LeaderTiers{70, 70, 59}, 0, true, nil},
	} {
		if got := c.tiers.Candidates(c.end, c.lastTiered); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestOutdatedBootstrapIsRejected(t *testing.T) {
	f, at := NewFollower(3), Position{End: 10}
	requested, _ := f.NextFetch(at)
	if !f.MayRestartAt(requested, at, 40) || f.MayRestartAt(requested, at, 10) || f.MayRestartAt(requested, Position{End: 20}, 40) {
		t.Error("a restart must move an unchanged log forward")
	}
	if f.Elected(4); f.MayRestartAt(requested, at, 40) {
		t.Error("a restart was allowed after a leader change")
	}
}

func TestTieredFollowerDoesNotStartAboveItsLeader(t *testing.T) {
	empty, none := Position{LogStart: 100, End: 100, LastEpoch: kafka.NoEpoch, Tiered: true}, kafka.EpochOffset{Epoch: kafka.NoEpoch}
	for name, c := range map[string]struct {
		at       Position
		response FetchResponse
		wantEnd  kafka.Offset
	}{
		"behind the high watermark": {empty, FetchResponse{LogStart: 10, HighWatermark: 150, Diverging: none}, 10},
		"possibly in sync":          {empty, FetchResponse{LogStart: 10, HighWatermark: 100, Diverging: none}, 100},
		"beyond the leader's end":   {empty, FetchResponse{OutOfRange: true, LogStart: 10, LogEnd: 50}, 10},
		"records that remain":       {Position{LogStart: 20, End: 100, Tiered: true}, FetchResponse{OutOfRange: true, LogStart: 10, LogEnd: 50}, 50},
		"not tiered":                {Position{LogStart: 100, End: 100}, FetchResponse{LogStart: 10, HighWatermark: 150, Diverging: none}, 100},
	} {
		f := NewFollower(3)
		requested, _ := f.NextFetch(c.at)
		end := c.at.End
		if change, _ := f.HandleResponse(requested, c.response, c.at, nil); change.Restart || change.Truncate {
			end = change.To
		}
		if end != c.wantEnd {
			t.Errorf("%s: the log ends at %d, want %d", name, end, c.wantEnd)
		}
	}
}
