package core

import (
	"slices"
	"testing"

	"kvorum/internal/kafka"
)

const lag = 30_000

// state returns a partition state with replicas 1..n, all active with broker epoch 10+id.
func state(leaderEpoch, partitionEpoch, n, minISR int, isr ...kafka.BrokerID) State {
	s := State{LeaderEpoch: kafka.LeaderEpoch(leaderEpoch), PartitionEpoch: kafka.PartitionEpoch(partitionEpoch), ISR: isr, MinISR: minISR}
	for i := 1; i <= n; i++ {
		s.Replicas = append(s.Replicas, Replica{ID: kafka.BrokerID(i), Epoch: kafka.BrokerEpoch(10 + i), Active: true})
	}
	return s
}

func lead(s State, end, hw kafka.Offset) *Leader {
	l, _ := NewLeader(LeaderOptions{Self: 1, LagMaxMs: lag, State: s, End: end, HighWatermark: hw, NowMs: 1000})
	return l
}

func fetch(id kafka.BrokerID, offset kafka.Offset, nowMs int64) FollowerFetched {
	return FollowerFetched{ID: id, BrokerEpoch: kafka.BrokerEpoch(10 + id), Offset: offset, NowMs: nowMs}
}

func wantHW(t *testing.T, l *Leader, want kafka.Offset) {
	t.Helper()
	if l.HighWatermark() != want {
		t.Fatalf("high watermark is %d, want %d", l.HighWatermark(), want)
	}
}

func members(p *Proposal) []kafka.BrokerID {
	if p == nil {
		return nil
	}
	var ids []kafka.BrokerID
	for _, m := range p.ISR {
		ids = append(ids, m.ID)
	}
	return ids
}

func TestSingleReplicaCommitsImmediately(t *testing.T) {
	l := lead(state(3, 5, 1, 2, 1), 40, 12)
	wantHW(t, l, 40) // min.insync.replicas is at most the number of replicas
	if !l.Settled() || l.UnderMinISR() {
		t.Fatal("a leader without followers must be settled and not under min ISR")
	}
	if e := l.Step(Appended{End: 50, NowMs: 1001}); !e.HighWatermarkMoved {
		t.Fatal("an append did not move the high watermark")
	}
	if e := l.Step(Appended{End: 45, NowMs: 1002}); e.HighWatermarkMoved {
		t.Fatal("a late event from an earlier append moved the high watermark")
	}
	wantHW(t, l, 50)
}

func TestHighWatermarkWaitsForSlowestISRMember(t *testing.T) {
	l := lead(state(1, 1, 3, 2, 1, 2, 3), 10, 4)
	wantHW(t, l, 4) // brokers 2 and 3 have not fetched yet
	l.Step(fetch(2, 10, 1001))
	wantHW(t, l, 4)
	if l.Settled() {
		t.Fatal("settled before the high watermark reached the start of the epoch")
	}
	l.Step(fetch(3, 8, 1002))
	wantHW(t, l, 8)
	l.Step(fetch(3, 10, 1003))
	wantHW(t, l, 10)
	l.Step(Appended{End: 12, NowMs: 1004})
	l.Step(fetch(3, 12, 1005))
	wantHW(t, l, 10)
	l.Step(fetch(3, 7, 1006)) // broker 3 lost its tail
	l.Step(fetch(2, 12, 1007))
	wantHW(t, l, 10) // neither decreases nor advances
}

func TestHighWatermarkStallsUnderMinISR(t *testing.T) {
	l := lead(state(1, 1, 3, 2, 1), 10, 4)
	l.Step(fetch(2, 10, 1001))
	l.Step(Appended{End: 12, NowMs: 1002})
	wantHW(t, l, 4)
	if !l.UnderMinISR() {
		t.Fatal("an ISR of one is not under min.insync.replicas=2")
	}
	// The expansion takes effect with the image, not with the response.
	p := l.Proposed()
	if !slices.Equal(members(p), []kafka.BrokerID{1, 2}) {
		t.Fatalf("proposed %v, want 1 and 2", members(p))
	}
	l.Step(AlterPartitionResult{Proposal: p, Outcome: Accepted, PartitionEpoch: 2, NowMs: 1003})
	l.Step(fetch(2, 12, 1004))
	wantHW(t, l, 4)
	l.Step(ImageChanged{State: state(1, 2, 3, 2, 1, 2), NowMs: 1005})
	wantHW(t, l, 12)
}

// TestReassignmentIsNotUnderReplication checks that replicas being added by a reassignment do not count as missing until it completes, but a lagging
// original replica does.
func TestReassignmentIsNotUnderReplication(t *testing.T) {
	s := state(1, 1, 4, 1, 1, 2)
	s.Adding = 2
	l := lead(s, 10, 4)
	if l.UnderReplicated() {
		t.Error("under-replicated although both original replicas are in sync")
	}
	s.ISR = []kafka.BrokerID{1}
	l.Step(ImageChanged{State: s, NowMs: 1001})
	if !l.UnderReplicated() {
		t.Error("not under-replicated although an original replica is out of sync")
	}
	l.Step(ImageChanged{State: state(1, 2, 4, 1, 1, 2, 3), NowMs: 1002})
	if !l.UnderReplicated() {
		t.Error("not under-replicated although one of four replicas is out of sync after the reassignment")
	}
}

func TestMinISRComesFromTheImage(t *testing.T) {
	l := lead(state(1, 1, 2, 2, 1), 10, 4)
	wantHW(t, l, 4)
	l.Step(ImageChanged{State: state(1, 1, 2, 1, 1), NowMs: 90_000})
	wantHW(t, l, 10)
}

func TestAShrinkWaitsForTheImage(t *testing.T) {
	l := lead(state(1, 1, 3, 1, 1, 2, 3), 10, 0)
	l.Step(fetch(2, 10, 1000+lag))
	e := l.Step(Tick{NowMs: 1001 + lag})
	if !slices.Equal(members(e.Propose), []kafka.BrokerID{1, 2}) {
		t.Fatalf("proposed %v, want 1 and 2", members(e.Propose))
	}
	if e := l.Step(Tick{NowMs: 1002 + lag}); e.Propose != nil {
		t.Fatal("a second proposal while one is in flight")
	}
	l.Step(AlterPartitionResult{Proposal: e.Propose, Outcome: Accepted, PartitionEpoch: 2})
	wantHW(t, l, 0) // broker 3 is still in the image's ISR
	l.Step(ImageChanged{State: state(1, 2, 3, 1, 1, 2), NowMs: 1003 + lag})
	wantHW(t, l, 10)
	if l.Proposed() != nil {
		t.Fatal("a decided proposal is still pending")
	}
}

func TestHighWatermarkWaitsForProposedMember(t *testing.T) {
	l := lead(state(1, 1, 2, 1, 1), 10, 10)
	e := l.Step(fetch(2, 10, 2000))
	if e.Propose == nil {
		t.Fatal("a follower at the log end is not proposed")
	}
	// The follower lags from now on, but the controller may have added it to the ISR.
	l.Step(Appended{End: 20, NowMs: 3000 + 2*lag})
	wantHW(t, l, 10)
	l.Step(AlterPartitionResult{Proposal: e.Propose, Outcome: Superseded, NowMs: 3001 + 2*lag})
	wantHW(t, l, 10)
	if again := l.Step(AlterPartitionResult{Proposal: e.Propose, Outcome: Failed}); again.Propose != e.Propose {
		t.Fatal("a failed proposal is not sent again")
	}
	l.Step(AlterPartitionResult{Proposal: e.Propose, Outcome: Rejected, NowMs: 3002 + 2*lag})
	wantHW(t, l, 20)
}

func TestHighWatermarkDoesNotWaitForTheBacklogOfAReturningFollower(t *testing.T) {
	l := lead(state(1, 1, 2, 1, 1), 10, 10)
	l.follower(2).fetch(fetch(2, 10, 1000), 10) // It was in sync, and then misses five seconds.
	l.Step(Appended{End: 1000, NowMs: 6000})
	l.Step(fetch(2, 10, 6001))
	l.Step(Appended{End: 1010, NowMs: 6002})
	l.Step(fetch(2, 20, 6003))
	wantHW(t, l, 1010)

	l.Step(Appended{End: 1020, NowMs: 6004})
	l.Step(fetch(2, 1010, 6005)) // It is now one fetch behind, and needs the high watermark to wait.
	l.Step(Appended{End: 1030, NowMs: 6006})
	wantHW(t, l, 1020)
	if e := l.Step(fetch(2, 1020, 6007)); !slices.Equal(members(e.Propose), []kafka.BrokerID{1, 2}) {
		t.Errorf("got the proposal %v", members(e.Propose))
	}
}

func TestFollowerWithSlowFetchesRejoinsUnderLoad(t *testing.T) {
	for _, cycleMs := range []int64{10, 1200, 3000} {
		l, joined := lead(state(1, 1, 2, 1, 1), 10, 10), false
		for cycle, fetched := int64(1), kafka.Offset(0); cycle <= 3 && !joined; cycle++ {
			joined = l.Step(fetch(2, fetched, 60_000+cycle*cycleMs)).Propose != nil
			fetched = l.end
			l.Step(Appended{End: l.end + 10, NowMs: 60_000 + (cycle+1)*cycleMs - 1})
		}
		if !joined {
			t.Errorf("a follower that fetches every %d ms stays outside the ISR", cycleMs)
		}
	}
}

func TestISRExpansionConditions(t *testing.T) {
	fenced := state(1, 1, 2, 1, 1)
	fenced.Replicas[1].Active = false
	newer := state(1, 1, 2, 1, 1)
	newer.Replicas[1].Epoch = 99
	for name, c := range map[string]struct {
		state  State
		offset kafka.Offset
		joins  bool
	}{
		"at the log end offset":               {state(1, 1, 2, 1, 1), 10, true},
		"below the high watermark":            {state(1, 1, 2, 1, 1), 9, false},
		"a fenced broker":                     {fenced, 10, false},
		"a stale incarnation":                 {newer, 10, false},
		"a broker that is not a replica":      {state(1, 1, 1, 1, 1), 10, false},
		"beyond the leader's log end offset":  {state(1, 1, 2, 1, 1), 11, false},
		"already in the ISR":                  {state(1, 1, 2, 1, 1, 2), 10, false},
		"below the start of the epoch":        {state(1, 1, 2, 2, 1), 9, false},
		"under min ISR, at the epoch's start": {state(1, 1, 2, 2, 1), 10, true},
	} {
		t.Run(name, func(t *testing.T) {
			l := lead(c.state, 10, 3)
			if e := l.Step(fetch(2, c.offset, 2000)); (e.Propose != nil) != c.joins {
				t.Fatalf("proposed %v", members(e.Propose))
			}
		})
	}
}

func TestAStaleIncarnationIsNotAdmitted(t *testing.T) {
	l := lead(state(1, 1, 2, 1, 1, 2), 10, 0)
	for epoch, admitted := range map[kafka.BrokerEpoch]bool{11: false, 12: true, 13: true, kafka.NoBrokerEpoch: true} {
		if l.Admits(2, epoch) != admitted {
			t.Errorf("epoch %d: admitted is %v", epoch, !admitted)
		}
	}
	if l.Admits(7, kafka.NoBrokerEpoch) {
		t.Error("a broker that is not a replica was admitted")
	}
}

func TestAnOlderImageChangesNothing(t *testing.T) {
	l := lead(state(2, 7, 2, 1, 1, 2), 10, 0)
	l.Step(ImageChanged{State: state(2, 6, 2, 1, 1)})
	l.Step(ImageChanged{State: state(1, 9, 2, 1, 1)})
	wantHW(t, l, 0)
	if l.PartitionEpoch() != 7 || l.Epoch() != 2 {
		t.Fatalf("at partition epoch %d, leader epoch %d", l.PartitionEpoch(), l.Epoch())
	}
}

func TestANewEpochOfTheSameLeader(t *testing.T) {
	l := lead(state(1, 1, 2, 1, 1, 2), 10, 0)
	l.Step(fetch(2, 10, 1001))
	l.Step(Appended{End: 15, NowMs: 1002})
	l.Step(ImageChanged{State: state(2, 2, 2, 1, 1, 2), NowMs: 1003})
	if l.Epoch() != 2 || l.EpochStart() != 15 || l.Settled() {
		t.Fatalf("epoch %d from %d, settled %v", l.Epoch(), l.EpochStart(), l.Settled())
	}
	l.Step(fetch(2, 15, 1004))
	wantHW(t, l, 15)
}

func TestHotStepsDoNotAllocate(t *testing.T) {
	l := lead(state(1, 1, 3, 2, 1, 2, 3), 0, 0)
	end := kafka.Offset(0)
	allocs := testing.AllocsPerRun(100, func() {
		end += 10
		l.Step(Appended{End: end, NowMs: 1001})
		l.Step(fetch(2, end, 1001))
		l.Step(fetch(3, end, 1001))
	})
	if allocs != 0 {
		t.Fatalf("%v allocations", allocs)
	}
	wantHW(t, l, end)
}

// TestFullFollowerLeavesISR checks that a lagging follower leaves the ISR as soon as it reports a full disk, and rejoins when it accepts records
// again and has caught up.
func TestFullFollowerLeavesISR(t *testing.T) {
	l := lead(state(1, 1, 3, 2, 1, 2, 3), 10, 10)
	full := func(offset kafka.Offset, nowMs int64) FollowerFetched {
		f := fetch(3, offset, nowMs)
		f.Full = true
		return f
	}
	l.Step(fetch(2, 10, 1001))
	if e := l.Step(full(10, 1001)); e.Propose != nil {
		t.Fatalf("proposed %v although the full follower has every record", members(e.Propose))
	}
	l.Step(Appended{End: 12, NowMs: 1002})
	l.Step(fetch(2, 12, 1003))
	e := l.Step(full(10, 1004))
	if !slices.Equal(members(e.Propose), []kafka.BrokerID{1, 2}) {
		t.Fatalf("proposed %v, want 1 and 2", members(e.Propose))
	}
	wantHW(t, l, 10) // it stays in the ISR until the image removes it
	l.Step(ImageChanged{State: state(1, 2, 3, 2, 1, 2), NowMs: 1005})
	wantHW(t, l, 12)
	if e := l.Step(full(12, 1006)); e.Propose != nil {
		t.Fatalf("proposed %v with a full follower, which the next append would remove again", members(e.Propose))
	}
	if e := l.Step(fetch(3, 12, 1007)); !slices.Equal(members(e.Propose), []kafka.BrokerID{1, 2, 3}) {
		t.Fatalf("proposed %v after disk space was freed, want 1, 2 and 3", members(e.Propose))
	}
}

func TestOnlyCaughtUpISRMembersAreIdle(t *testing.T) {
	l := lead(state(1, 1, 4, 1, 1, 2, 3), 5, 0)
	l.Step(fetch(2, 5, 0))
	if l.Idle(2) || l.Idle(3) {
		t.Error("a follower is idle before the records are committed")
	}
	l.Step(fetch(3, 5, 0))
	l.Step(fetch(4, 5, 0))
	if !l.Idle(2) || !l.Idle(3) || l.Idle(4) || l.Idle(9) {
		t.Errorf("idle: in sync %v and %v, out of sync %v, no replica %v", l.Idle(2), l.Idle(3), l.Idle(4), l.Idle(9))
	}
	if l.Step(Appended{End: 6}); l.Idle(2) {
		t.Error("a follower that lacks a record is idle")
	}
}

// Settled reports whether the high watermark has reached the start of the leader epoch. Until then, the leader must not return the latest offset to a
// client (KIP-207).
func (l *Leader) Settled() bool { return EndKnown(l.epochStart, l.highWatermark) }
