package balance_test

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/balance"
	"kvorum/internal/balance/balancetest"
)

// hotTopic describes a new topic on three of six brokers, and the balanced cluster in which it is created.
type hotTopic struct {
	partitions int
	produce    int64 // its produce rate, as a multiple of the rate of all other topics
	fanOut     int64 // its number of consumers
	racks      bool
	skew       float64 // see workload
}

func (h hotTopic) cluster(seed uint64) balance.Cluster {
	c := balance.Cluster{Brokers: brokers(6), Partitions: workload(rand.New(rand.NewPCG(seed, 0)), 20, 12, 6, h.skew)}
	if h.racks {
		c.Brokers = brokers(6, "a", "b", "c")
	}
	c = execute(c, balance.Plan(c, balance.Options{}).Moves)
	var rate int64
	for _, p := range c.Partitions {
		rate += p.ProduceRate
	}
	for _, p := range withRates(striped("hot", h.partitions, 3), h.produce*rate/int64(h.partitions)) {
		p.FetchRate *= h.fanOut
		c.Partitions = append(c.Partitions, p)
	}
	return c
}

// evenEndState returns the goal that a plan for a hot topic must meet.
func evenEndState(c balance.Cluster) balancetest.EndState {
	return balancetest.EndState{Replicas: 0.1, Leaders: 0.1, Traffic: 0.1, Racks: c.Brokers[0].Rack != ""}
}

// TestIndivisibleHotTopicsCopyLittle has hot topics for which the greedy search alone copies at least a third more than necessary.
func TestIndivisibleHotTopicsCopyLittle(t *testing.T) {
	t.Parallel()
	for _, h := range []hotTopic{{partitions: 6, produce: 1, fanOut: 10, racks: true}, {partitions: 9, produce: 1, fanOut: 10, racks: true}} {
		c := h.cluster(0)
		r := balance.Plan(c, balance.Options{})
		bound, _ := balancetest.TightLowerBound(c, evenEndState(c))
		if bytes := copied(r.Moves); bytes < bound || float64(bytes) > maxOverBound*float64(bound) || len(r.Violations) > 0 {
			t.Errorf("%+v: the plan copies %d MiB, the lower bound is %d MiB, and the findings are %+v", h, bytes/mib, bound/mib, r.Violations)
		}
	}
}

// TestQuietReplicasStayIfTrafficCannotBeEven has eight hot partitions on six brokers, so two brokers must lead two each.
func TestQuietReplicasStayIfTrafficCannotBeEven(t *testing.T) {
	t.Parallel()
	c := hotTopic{partitions: 8, produce: 3, fanOut: 10, skew: 1.5}.cluster(38)
	if _, possible := balancetest.TightLowerBound(c, evenEndState(c)); possible {
		t.Fatal("the bound does not rule out an even assignment")
	}
	r := balance.Plan(c, balance.Options{})
	quiet := copied(slices.DeleteFunc(slices.Clone(r.Moves), func(m balance.Move) bool { return m.Topic == "hot" }))
	if d := deviation(r.After, trafficOf); quiet > 2*gib || d > 0.25 || len(r.Violations) == 0 {
		t.Errorf("the plan copies %d MiB of quiet replicas, traffic deviates by %.1f %%, and the findings are %+v", quiet/mib, 100*d, r.Violations)
	}
	if next := balance.Plan(execute(c, r.Moves), balance.Options{}); len(next.Moves) > 0 {
		t.Errorf("the next plan has moves: %+v", next.Moves)
	}
}

// singleReplicas returns a cluster with a partition of 1 GiB for each rate, in MiB/s. Partitions have one replica, so only copying shifts traffic.
func singleReplicas(ratesByBroker ...[]int64) balance.Cluster {
	c := balance.Cluster{Brokers: brokers(len(ratesByBroker))}
	for b, rates := range ratesByBroker {
		for _, rate := range rates {
			p := partition("t", len(c.Partitions), int32(b+1))
			p.FetchRate = rate * mib
			c.Partitions = append(c.Partitions, p)
		}
	}
	return c
}

// TestCostlyMovesMustReachTheTolerance lets the first broker give up one large partition with little traffic per byte.
func TestCostlyMovesMustReachTheTolerance(t *testing.T) {
	t.Parallel()
	for busiest, wantMoves := range map[int64]int{110: 1, 160: 0} {
		c := singleReplicas([]int64{20, busiest}, []int64{90})
		c.Partitions[0].Bytes, c.Partitions[1].Excluded = 100*gib, true
		if r := balance.Plan(c, balance.Options{}); len(r.Moves) != wantMoves {
			t.Errorf("with a partition of %d MiB/s: got %+v, want %d moves", busiest, r, wantMoves)
		}
	}
}

// TestErrorInOneRateStartsNoCopying has brokers that deviate by 11 % or 14 %, most of whose traffic comes from one partition.
func TestErrorInOneRateStartsNoCopying(t *testing.T) {
	t.Parallel()
	for deviation, wantMoves := range map[int64]int{11: 0, 14: 1} {
		idle := make([]int64, 20)
		c := singleReplicas(slices.Concat(idle, []int64{10, 90 + deviation}), slices.Concat(idle, []int64{100 - deviation}))
		r := balance.Plan(c, balance.Options{})
		if len(r.Moves) != wantMoves {
			t.Errorf("with a deviation of %d %%: got %+v, want %d moves", deviation, r, wantMoves)
		}
		explained := slices.ContainsFunc(r.Violations, func(f balance.Violation) bool { return strings.Contains(f.Message, "no copying starts") })
		if explained != (wantMoves == 0) {
			t.Errorf("with a deviation of %d %%: got the findings %+v", deviation, r.Violations)
		}
	}
}

// TestPlanThatCopiesDoesNotStopJustOutsideTheTolerance has brokers that deviate by 30 % and by 11 %, in a cluster that is too large for the annealing.
func TestPlanThatCopiesDoesNotStopJustOutsideTheTolerance(t *testing.T) {
	t.Parallel()
	rates := slices.Concat([][]int64{{30, 100}, {70}, {10, 101}, {89}}, slices.Repeat([][]int64{{100}}, 130))
	for i := range rates {
		rates[i] = slices.Concat(rates[i], make([]int64, 20))
	}
	if r := balance.Plan(singleReplicas(rates...), balance.Options{}); len(r.Moves) != 2 || len(r.Violations) > 0 {
		t.Errorf("got the moves %+v and the findings %+v, want two moves and no finding", r.Moves, r.Violations)
	}
}
