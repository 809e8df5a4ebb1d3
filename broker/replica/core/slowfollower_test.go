package core

import (
	"slices"
	"testing"

	"kvorum/internal/kafka"
)

// timedLeader leads a partition with followers 2 and 3, and applies its own ISR proposals.
type timedLeader struct {
	*Leader
	state State
	nowMs int64
	// flush3Ms is the flush time that follower 3 reports.
	flush3Ms int64
}

func newTimedLeader(change func(*State)) *timedLeader {
	s := state(1, 1, 3, 1, 1, 2, 3)
	for i := range s.Replicas {
		s.Replicas[i].FastFailover = true
	}
	change(&s)
	l := &timedLeader{Leader: lead(s, 0, 0), state: s, nowMs: 1000}
	l.slowMs = 100
	return l
}

func (l *timedLeader) step(e Event) {
	if p := l.Step(e).Propose; p != nil {
		l.setISR(members(p)...)
	}
}

func (l *timedLeader) setISR(isr ...kafka.BrokerID) {
	l.state.ISR = isr
	l.state.PartitionEpoch++
	l.Step(ImageChanged{State: l.state, NowMs: l.nowMs})
}

// write appends two records per second, which the followers replicate with the given latencies.
func (l *timedLeader) write(seconds int, latency2Ms, latency3Ms int64) {
	for range 2 * seconds {
		l.step(Appended{End: l.End() + 1, NowMs: l.nowMs})
		l.StartSample(l.nowMs)
		l.step(fetch(2, l.End(), l.nowMs+latency2Ms))
		third := fetch(3, l.End(), l.nowMs+latency3Ms)
		third.FlushMs = l.flush3Ms
		l.step(third)
		l.nowMs += 500
		l.step(EvaluateSample{NowMs: l.nowMs})
	}
}

func (l *timedLeader) wantISR(t *testing.T, want ...kafka.BrokerID) {
	t.Helper()
	if !slices.Equal(l.ISR(), want) {
		t.Fatalf("at %d ms, the ISR is %v, want %v", l.nowMs, l.ISR(), want)
	}
}

func TestSlowFollowerStaysOutUntilItIsFast(t *testing.T) {
	l := newTimedLeader(func(*State) {})
	for range 5 {
		l.write(2, 2, 200)
		l.write(1, 2, 2)
	}
	l.wantISR(t, 1, 2, 3)
	l.write(3, 2, 200)
	for range 120 {
		l.wantISR(t, 1, 2)
		l.write(1, 2, 200)
	}
	l.write(6, 2, 2)
	l.wantISR(t, 1, 2, 3)
}

func TestTheFlushesOfAFollowerDoNotCountAsLatency(t *testing.T) {
	l := newTimedLeader(func(*State) {})
	l.flush3Ms = 200
	l.write(20, 2, 400)
	l.wantISR(t, 1, 2, 3)
	l.flush3Ms = 20
	l.write(4, 2, 400)
	l.wantISR(t, 1, 2)
}

func TestSlowFollowerThatMustStay(t *testing.T) {
	for name, tc := range map[string]struct {
		change                 func(*State)
		latency2Ms, latency3Ms int64
	}{
		"all followers are slow":    {func(*State) {}, 100, 400},
		"below the threshold":       {func(*State) {}, 0, 90},
		"needed for the min ISR":    {func(s *State) { s.MinISR = 3 }, 2, 400},
		"only copy in another rack": {func(s *State) { s.Replicas[2].Rack = "remote" }, 2, 400},
		"during a reassignment":     {func(s *State) { s.Adding = 1 }, 2, 400},
		"older broker":              {func(s *State) { s.Replicas[2].FastFailover = false }, 2, 400},
		"only follower in sync":     {func(s *State) { s.ISR, s.Replicas[1].Active = []kafka.BrokerID{1, 3}, false }, 2, 400},
	} {
		l := newTimedLeader(tc.change)
		if l.write(20, tc.latency2Ms, tc.latency3Ms); l.PartitionEpoch() != 1 {
			t.Errorf("%s: the ISR changed to %v", name, l.ISR())
		}
	}
}

func TestDemotedFollowerIsHeldDown(t *testing.T) {
	l := newTimedLeader(func(*State) {})
	for _, seconds := range []int{10, 20, 40, 80, 80} {
		l.step(Appended{End: l.End() + 1, NowMs: l.nowMs})
		l.step(fetch(2, l.End(), l.nowMs))
		l.setISR(1, 2)
		wantHW(t, l.Leader, l.End())
		l.write(seconds, 1, 1)
		l.wantISR(t, 1, 2)
		l.write(1, 1, 1)
		l.wantISR(t, 1, 2, 3)
	}
}

func TestHoldDownEndsBelowTheFloor(t *testing.T) {
	l := newTimedLeader(func(*State) {})
	l.setISR(1, 2)
	l.state.Replicas[1].Active = false
	l.setISR(1)
	l.write(1, 1, 1)
	l.wantISR(t, 1, 3)
}

func TestFencedFollowerIsNotHeldDown(t *testing.T) {
	l := newTimedLeader(func(*State) {})
	for _, active := range []bool{true, false, true} { // the partition can change before the registration
		l.state.Replicas[2].Active = active
		l.setISR(1, 2)
	}
	l.write(1, 1, 1)
	l.wantISR(t, 1, 2, 3)
}

func TestRecoveredFollowerReplacesAFailingOne(t *testing.T) {
	l := newTimedLeader(func(*State) {})
	l.setISR(1, 3)
	l.write(3, 1, 400)
	l.wantISR(t, 1, 2)
}

func TestFaultyFollowerDoesNotRejoinOrBlockWrites(t *testing.T) {
	l := newTimedLeader(func(s *State) { s.ISR = []kafka.BrokerID{1, 2} })
	for range 200 {
		l.nowMs += 500
		e := fetch(3, l.End(), l.nowMs)
		e.Faulty = true
		l.step(e)
	}
	l.wantISR(t, 1, 2)
	l.nowMs += firstHoldDownMs
	l.step(Appended{End: 1, NowMs: l.nowMs})
	l.step(fetch(2, 1, l.nowMs))
	wantHW(t, l.Leader, 1)
}

func TestStuckFollowerIsRemovedRatherThanOneThatWasSlowOnce(t *testing.T) {
	l := newTimedLeader(func(s *State) {
		s.Replicas, s.ISR, s.MinISR = append(s.Replicas, Replica{ID: 4, Epoch: 14, Active: true, FastFailover: true}), append(s.ISR, 4), 3
	})
	l.write(1, 1, 150)
	l.write(3, 1, 1)
	l.wantISR(t, 1, 2, 3)
}

func TestOccasionalSlowSampleDoesNotExtendTheHoldDown(t *testing.T) {
	l := newTimedLeader(func(*State) {})
	l.setISR(1, 2)
	for range 6 {
		l.write(1, 1, 200)
		l.write(1, 1, 1)
	}
	l.wantISR(t, 1, 2, 3)
}

func TestRecoveredFollowerRejoinsWhenTheOnlyRemoteFollowerIsStuck(t *testing.T) {
	l := newTimedLeader(func(s *State) { s.Replicas[2].ID, s.Replicas[2].Rack, s.ISR[2] = 4, "remote", 4 })
	l.setISR(1, 4)
	l.write(4, 1, 1)
	l.wantISR(t, 1, 4, 2)
}

// PartitionEpoch returns the partition epoch in the image.
func (l *Leader) PartitionEpoch() kafka.PartitionEpoch { return l.partitionEpoch }
