package deletion

import (
	"math"
	"testing"

	"kvorum/internal/kafka"
)

func TestFollow(t *testing.T) {
	first := Purge{}.Complete(100, 1)
	second := first.Complete(20, 2) // A later purge may be entirely below the end of the first.
	for name, c := range map[string]struct {
		own, leader Purge
		end         kafka.Offset
		empty       bool
		want        Continuation
	}{
		"past the purge":            {Purge{}, first, 100, false, Continue},
		"empty":                     {Purge{}, first, 0, true, Inherit},
		"copied since the purge":    {first, first, 50, false, Continue},
		"older than the purge":      {Purge{}, first, 99, false, Rebuild},
		"purged again":              {first, second, 50, false, Rebuild},
		"copied from another log":   {Purge{}.Complete(100, 3), first, 50, false, Rebuild},
		"read during a purge":       {first, first.Begin(120), 50, false, Refetch},
		"empty, read during purge":  {Purge{}, first.Begin(120), 0, true, Refetch},
		"truncated below its purge": {State{Purge: first}.Truncate(50).Purge, first, 50, false, Rebuild},
	} {
		if got := c.own.Follow(c.leader, c.end, c.empty); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestPurgeWaitsOnlyForReplicasThatFetch(t *testing.T) {
	p := Purge{}.Complete(100, 1)
	var slowest SlowestReader
	expect := func(nowMs int64, want kafka.Offset) {
		t.Helper()
		if slowest.Expire(nowMs); p.Limit(1000, slowest) != want {
			t.Errorf("at %d ms, the limit is %d, want %d", nowMs, p.Limit(1000, slowest), want)
		}
	}
	expect(0, math.MaxInt64)
	slowest.Fetched(50, 0)
	slowest.Fetched(900, 1) // a faster replica
	expect(1, 0)
	slowest.Fetched(200, readerTimeoutMs)
	expect(2*readerTimeoutMs, 200)
	expect(2*readerTimeoutMs+1, math.MaxInt64)
	if got := p.Limit(99, slowest); got != 0 {
		t.Errorf("a log that is being filled may purge below offset %d", got)
	}
}
