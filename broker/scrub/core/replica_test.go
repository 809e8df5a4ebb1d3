package core

import (
	"errors"
	"slices"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/internal/problem"
)

const (
	hour int64 = 3_600_000
	day        = 24 * hour
	week       = 7 * day
	now        = 3000 * week
)

func step(from, to kafka.Offset) Step { return Step{Read: offsets(from, to)[0], LogEnd: 100} }

func TestPassesAreWeeklyAndSpread(t *testing.T) {
	var perDay [7]int
	for p := range kafka.PartitionID(140) {
		r := Replica{Key: Key{Partition: p}, SinceMs: now}
		for at := now; at < now+4*week; at += hour {
			if r.Due(at, 0) || at-r.SinceMs > week*11/10+hour {
				t.Fatalf("partition %d at hour %d: %+v", p, (at-now)/hour, r)
			}
			if r.Due(at, week) {
				r.Advance(step(0, 100), at)
				r.Finish()
				perDay[at/day%7]++
			}
		}
	}
	if slices.Min(perDay[:]) < 40 || slices.Max(perDay[:]) > 120 {
		t.Errorf("passes per weekday: %v, want about 80", perDay)
	}
}

func TestFollowerDrivesWhatItMissed(t *testing.T) {
	var r Replica
	r.Follow(step(0, 10), 2, false, now)
	if !r.Yields(1, false, now) || r.Yields(1, true, now) || !r.Yields(3, true, now) {
		t.Error("only a driver with a lower ID may continue")
	}
	r.Follow(step(20, 100), 2, false, now+LeaseMs)
	if r.Pass.Next != 10 || r.Finish() || r.Yields(3, false, now+LeaseMs) {
		t.Errorf("after a missed step: %+v", r)
	}
	if r.Request(now); r.Advance(step(10, 100), now) {
		t.Error("reads before a request counted")
	}
	r.Advance(step(0, 60), now)
	if r.Advance(Step{Read: offsets(60, 60)[0], LogEnd: 50}, now+1); !r.Finish() || r.Requested || r.SinceMs != now {
		t.Errorf("after a truncation: %+v", r)
	}
}

func TestMismatchLastsUntilItsWholeRangeMatches(t *testing.T) {
	r := Replica{SinceMs: now}
	if !r.Compared(2, offsets(0, 50)[0], offsets(40, 50)) || r.Compared(2, offsets(50, 100)[0], offsets(60, 70)) {
		t.Error("only the first conflict opens a mismatch")
	}
	r.Compared(3, offsets(0, 100)[0], nil)
	r.Compared(2, offsets(45, 100)[0], nil)
	if want := []Mismatch{{2, offsets(40, 70)[0]}}; !slices.Equal(r.Mismatches, want) {
		t.Errorf("got %v, want %v", r.Mismatches, want)
	}
	r.Compared(2, offsets(0, 50)[0], nil)
	r.Compared(2, offsets(50, 100)[0], nil)
	if got := r.Problems(1, now+3*week, week); len(got) != 1 || got[0].Kind != problem.ScrubOverdue {
		t.Errorf("got %+v, want only an overdue scrub", got)
	}
}

func TestFailuresAreReportedAndDoNotEndScrubbing(t *testing.T) {
	r := Replica{SinceMs: now}
	r.Advance(step(0, 100), now)
	if r.Fail("bad index", now, week); !r.Pass.ReadAll() || !r.Due(now, 0) || len(r.Problems(1, now, week)) != 1 {
		t.Errorf("after a failure: %+v", r)
	}
	if r.Fail("bad index", now+week+1, week); r.Pass.ReadAll() {
		t.Error("the records are not read again")
	}
	for want := range 2 {
		r.Advance(Step{PeerFailure: "denied"}, now)
		if r.Finish(); len(r.Problems(1, now, week)) != want {
			t.Errorf("after %d failed comparisons: %+v", want+1, r)
		}
	}
}

func TestFailedComparisonEndsWithThePeersReplica(t *testing.T) {
	r := Replica{SinceMs: now}
	failPass := func(peer kafka.BrokerID) {
		r.Advance(Step{PeerFailure: PeerFailure(peer, errors.New("denied"))}, now)
		r.Finish()
	}
	expect := func(problems int, due bool, replicas ...kafka.BrokerID) {
		t.Helper()
		if r.DropObsolete(replicas, 0); len(r.Problems(1, now, week)) != problems || r.Due(now, week) != due {
			t.Errorf("with replicas %v: got %+v, want %d problems and due = %t", replicas, r, problems, due)
		}
	}
	failPass(23)
	failPass(23)
	expect(1, false, 1, 2, 23)
	expect(0, true, 1, 2)
	failPass(2)
	expect(1, false, 1, 2)
}

func TestReplicaWithUnknownHistoryIsDueSoon(t *testing.T) {
	if r := (Replica{SinceMs: now, Unknown: true}); r.Due(now, week) || !r.Due(now+hour, week) {
		t.Error("the replica must become due after one hour")
	}
}

func TestEarlierTrackingOverridesOnlyAnUnknownHistory(t *testing.T) {
	for name, c := range map[string]struct {
		log  Log
		want kafka.Offset
	}{
		"new replica":                       {Log{End: 100}, 10},
		"compacted now":                     {Log{End: 100, Compact: true}, 100},
		"compacted while the peer was down": {Log{End: 100, CompactedEnd: 60}, 60},
		"from Apache Kafka":                 {Log{End: 100, ForeignEnd: 80}, 80},
	} {
		var first, second, third Replica
		first.ObserveLog(Log{End: 5}, false)
		first.ObserveLog(Log{End: 10}, true)
		first.ObserveLog(Log{End: 100}, true)
		second.ObserveLog(c.log, true)
		second.Learn(second.Merge(first.History))
		third.ObserveLog(Log{End: 200}, false)
		third.Learn(third.Merge(second.History))
		if third.ObserveLog(Log{End: 300}, true); third.UncompactedFrom() != c.want {
			t.Errorf("%s: got %+v, want no compaction from offset %d", name, third.History, c.want)
		}
	}
}
