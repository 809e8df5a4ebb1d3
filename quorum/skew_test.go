package quorum_test

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"kvorum/internal/kafka"
	"kvorum/quorum/skew"
)

// toleranceMs is the value that package skew must use.
const toleranceMs = 5000

var start = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func TestDelaysNeverLookLikeSkew(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var e skew.Estimate
		now, offsetMs := start, rapid.Int64Range(-toleranceMs, toleranceMs).Draw(t, "offset")
		wait := func(label string) {
			now = now.Add(time.Duration(rapid.IntRange(0, 60_000).Draw(t, label)) * time.Millisecond)
		}
		for range 20 {
			wait("pause")
			sent := now
			wait("delay")
			for range rapid.IntRange(1, 3).Draw(t, "abandoned fetches that arrive together") {
				if e.Observe(sent.UnixMilli()+offsetMs, now); e.Offset() != 0 {
					t.Fatalf("got offset %v", e.Offset())
				}
			}
		}
	})
}

func TestSkewIsReportedUntilItIsCorrected(t *testing.T) {
	var e skew.Estimate
	now := start
	for _, offset := range []time.Duration{6 * time.Second, 0, -6 * time.Second, 0} {
		for range 8 {
			now = now.Add(500 * time.Millisecond)
			e.Observe(now.Add(offset).UnixMilli(), now)
		}
		if e.Offset() != offset {
			t.Errorf("got offset %v, want %v", e.Offset(), offset)
		}
	}
}

func TestProblemsNameTheOutlier(t *testing.T) {
	for want, offsets := range map[string]map[kafka.NodeID]time.Duration{
		"clock skew: node 3 is about 1h0m0s ahead of node 1": {2: 0, 3: time.Hour},
		"clock skew: node 1 is about 1h0m0s behind node 2":   {2: time.Hour, 3: time.Hour + time.Second},
	} {
		if got := skew.Problems(1, offsets); len(got) != 1 || got[0].Summary != want {
			t.Errorf("got %v, want %q", got, want)
		}
	}
}
