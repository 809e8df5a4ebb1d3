package balance_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/balance"
)

// onePartition returns a cluster with the brokers 1 to 4 in the racks a, a, b, b, and a partition of 1 GiB on the given replicas.
func onePartition(replicas ...int32) balance.Cluster {
	return balance.Cluster{Brokers: brokers(4, "a", "a", "b", "b"), Partitions: []balance.Partition{partition("t", 0, replicas...)}}
}

// disk returns a directory of 100 GiB.
func disk(usedGiB int64) balance.Dir {
	return balance.Dir{Path: "/data", Capacity: 100 * gib, Used: usedGiB * gib}
}

func summary(r balance.Result) string {
	var parts []string
	for _, m := range r.Moves {
		parts = append(parts, fmt.Sprint(m.Goal, " ", m.To))
	}
	for _, f := range r.Violations {
		parts = append(parts, fmt.Sprint(f.Goal, ": ", f.Kind))
	}
	return strings.Join(parts, ", ")
}

func TestDecisionsForOnePartition(t *testing.T) {
	type change = func(b []balance.Broker, p *balance.Partition)
	for _, c := range []struct {
		name     string
		replicas []int32
		factor   int
		change   change
		want     string
	}{
		{"healthy", []int32{1, 3}, 0, nil, ""},
		{"shared rack", []int32{1, 2}, 0, nil, "rack-placement [1 3]"},
		{"shared rack moves the out-of-sync replica", []int32{1, 2}, 0, func(_ []balance.Broker, p *balance.Partition) { p.ISR, p.Leader = []int32{2}, 2 },
			"rack-placement [3 2]"},
		{"shared rack in an excluded topic", []int32{1, 2}, 0, func(_ []balance.Broker, p *balance.Partition) { p.Excluded = true }, ""},
		{"most replicas in one rack", []int32{1, 2, 3}, 0, nil, "rack-placement: too-few-racks"},
		{"half of the replicas in each rack", []int32{1, 2, 3, 4}, 0, nil, ""},
		{"lower factor drops the lost replica first", []int32{1, 3, 2}, 2, func(b []balance.Broker, p *balance.Partition) {
			b[1].State, p.ISR, p.Failed = balance.Down, []int32{1}, []int32{3}
			b[1].Rack, b[2].Rack, b[3].Rack = "c", "d", "a"
		}, "replication-factor [1 2]"},
		{"lost broker", []int32{1, 3}, 0, func(b []balance.Broker, _ *balance.Partition) { b[2].State = balance.Lost }, "replication-factor [1 4]"},
		{"lost broker in an excluded topic", []int32{1, 3}, 0, func(b []balance.Broker, p *balance.Partition) { b[2].State, p.Excluded = balance.Lost, true },
			"replication-factor [1 4]"},
		{"lost broker in a frozen partition", []int32{1, 3}, 0, func(b []balance.Broker, p *balance.Partition) { b[2].State, p.Frozen = balance.Lost, true }, ""},
		{"lost broker whose rack is down", []int32{1, 3}, 0,
			func(b []balance.Broker, _ *balance.Partition) { b[2].State, b[3].State = balance.Lost, balance.Down },
			"replication-factor [1 2], rack-placement: rack-unavailable"},
		{"lost leader without a successor", []int32{1, 3}, 0, func(b []balance.Broker, p *balance.Partition) { b[0].State, p.Leader = balance.Lost, -1 },
			"replication-factor: no-source"},
		{"lost broker without a spare", []int32{1, 2, 3, 4}, 0, func(b []balance.Broker, p *balance.Partition) { b[2].State, p.Excluded = balance.Lost, true },
			"replication-factor: too-few-brokers"},
		{"lost broker exceeds the threshold as a last resort", []int32{1, 3}, 0,
			func(b []balance.Broker, _ *balance.Partition) {
				b[2].State, b[3].Dirs = balance.Lost, []balance.Dir{disk(80)}
			}, "replication-factor [1 4]"},
		{"failed directory", []int32{1, 3}, 0, func(_ []balance.Broker, p *balance.Partition) { p.ISR, p.Failed = []int32{1}, []int32{3} },
			"replication-factor [1 4]"},
		{"failed directory of the last in-sync replica", []int32{1, 3}, 0,
			func(_ []balance.Broker, p *balance.Partition) { p.ISR, p.Failed = []int32{1}, []int32{1} }, "replication-factor: no-source"},
		{"failed directory without a spare", []int32{1, 2, 3, 4}, 0,
			func(_ []balance.Broker, p *balance.Partition) {
				p.ISR, p.Failed, p.Excluded = []int32{1, 2, 4}, []int32{3}, true
			},
			"replication-factor: too-few-brokers"},
		{"drain next to a broker in an unknown rack", []int32{1, 9}, 0,
			func(b []balance.Broker, _ *balance.Partition) {
				b[0].Draining, b[1].Dirs = true, []balance.Dir{disk(72)}
			}, "drain [2 9]"},
		{"broker that is down", []int32{1, 3}, 0, func(b []balance.Broker, _ *balance.Partition) { b[2].State = balance.Down }, ""},
		{"broker that is not listed", []int32{1, 9}, 0, nil, ""},
		{"drain", []int32{1, 3}, 0, func(b []balance.Broker, _ *balance.Partition) { b[0].Draining = true }, "drain [2 3]"},
		{"drain waits for its rack", []int32{1, 3}, 0, func(b []balance.Broker, _ *balance.Partition) { b[0].Draining, b[1].Cordoned = true, true },
			"drain: rack-unavailable"},
		{"drain of a whole rack", []int32{1, 3}, 0, func(b []balance.Broker, _ *balance.Partition) { b[0].Draining, b[1].Draining = true, true },
			"drain [4 3], rack-placement: too-few-racks"},
		{"drain without disk space", []int32{1, 3}, 0,
			func(b []balance.Broker, _ *balance.Partition) {
				b[0].Draining, b[1].Dirs = true, []balance.Dir{disk(0), disk(90)}
			},
			"drain: no-disk-space, disk-usage: no-disk-space"},
		{"full disk", []int32{1, 3}, 0, func(b []balance.Broker, _ *balance.Partition) { b[0].Dirs = []balance.Dir{disk(81)} }, "disk-usage [2 3]"},
		{"disk at the threshold", []int32{1, 3}, 0, func(b []balance.Broker, _ *balance.Partition) { b[0].Dirs = []balance.Dir{disk(80)} }, ""},
		{"full disk that holds the replica", []int32{1, 3}, 0,
			func(b []balance.Broker, p *balance.Partition) {
				b[0].Dirs, p.Dirs = []balance.Dir{disk(1), disk(81)}, []int{1, 0}
			}, "disk-usage [2 3]"},
		{"full disk that does not hold the replica", []int32{1, 3}, 0,
			func(b []balance.Broker, p *balance.Partition) {
				b[0].Dirs, p.Dirs = []balance.Dir{disk(1), disk(81)}, []int{0, 0}
			}, "disk-usage: no-disk-space"},
		{"full disk keeps the racks", []int32{1, 3}, 0,
			func(b []balance.Broker, _ *balance.Partition) {
				b[0].Dirs, b[1].Dirs = []balance.Dir{disk(81)}, []balance.Dir{disk(79)}
			}, "disk-usage: no-disk-space"},
		{"leader rack with a replica", []int32{1, 3}, 0, func(_ []balance.Broker, p *balance.Partition) { p.LeaderRacks = []string{"b"} }, "leader-racks [3 1]"},
		{"leader rack without a replica", []int32{1}, 0, func(_ []balance.Broker, p *balance.Partition) { p.LeaderRacks = []string{"b"} }, "leader-racks [3]"},
		{"leader rack that does not exist", []int32{1}, 0, func(_ []balance.Broker, p *balance.Partition) { p.LeaderRacks = []string{"z"} },
			"leader-racks: too-few-racks"},
		{"higher replication factor", []int32{1}, 2, nil, "replication-factor [1 3]"},
		{"lower replication factor removes an out-of-sync replica", []int32{1, 3, 4}, 2,
			func(_ []balance.Broker, p *balance.Partition) { p.ISR = []int32{1, 4} }, "replication-factor [1 4]"},
		{"lower replication factor removes a replica that shares a rack", []int32{1, 2, 3}, 2, nil, "replication-factor [1 3]"},
		{"lower replication factor removes a draining replica", []int32{1, 3}, 1, func(b []balance.Broker, _ *balance.Partition) { b[0].Draining = true },
			"replication-factor [3]"},
	} {
		cluster := onePartition(c.replicas...)
		if c.change != nil {
			c.change(cluster.Brokers, &cluster.Partitions[0])
		}
		if got := summary(balance.Plan(cluster, balance.Options{ReplicationFactor: c.factor})); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestForcedDrain(t *testing.T) {
	c := onePartition(1, 3)
	c.Brokers[0].Draining, c.Partitions[0].Leader = true, -1
	if got := summary(balance.Plan(c, balance.Options{Force: true})); got != "drain [2 3]" {
		t.Errorf("got %q for an offline partition", got)
	}
	c.Brokers[1].Cordoned = true
	if got := summary(balance.Plan(c, balance.Options{Force: true})); got != "drain: rack-unavailable" {
		t.Errorf("got %q while the only other broker of the rack is cordoned", got)
	}
}

// TestSlightlyUnevenCountsMoveLittle has replica counts of 112 and 88, which are two replicas outside the tolerance.
func TestSlightlyUnevenCountsMoveLittle(t *testing.T) {
	c := balance.Cluster{Brokers: brokers(2)}
	for i := range 200 {
		c.Partitions = append(c.Partitions, partition("t", i, int32(1+i/112)))
	}
	if r := balance.Plan(c, balance.Options{}); len(r.Moves) != 3 {
		t.Errorf("got %d moves, want 3", len(r.Moves))
	}
}

func TestEmptyCluster(t *testing.T) {
	for _, c := range []balance.Cluster{{}, {Brokers: brokers(2)}} {
		if r := balance.Plan(c, balance.Options{}); summary(r) != "" || len(r.After) != len(c.Brokers) {
			t.Errorf("got %+v", r)
		}
	}
}

func TestReassignmentInProgressReservesSpace(t *testing.T) {
	c := onePartition(1, 3)
	c.Brokers[0].Draining, c.Brokers[1].Dirs = true, []balance.Dir{disk(70)}
	moving := partition("u", 0, 2, 4)
	moving.ISR, moving.Leader, moving.Frozen, moving.Target, moving.Bytes = []int32{4}, 4, true, []int32{2}, 20*gib
	c.Partitions = append(c.Partitions, moving)
	if r := balance.Plan(c, balance.Options{}); summary(r) != "drain: no-disk-space" || r.After[1].Replicas != 1 || r.After[3].Replicas != 0 {
		t.Errorf("got %+v", r)
	}
}

func TestUnknownFiguresStayUnknown(t *testing.T) {
	c := onePartition(1, 3)
	c.Brokers[0].Draining, c.Partitions[0].Bytes, c.Partitions[0].FetchRate = true, balance.Unknown, balance.Unknown
	c.Partitions = append(c.Partitions, withRates([]balance.Partition{partition("u", 0, 4)}, gib)...)
	r := balance.Plan(c, balance.Options{})
	want := balance.Load{Broker: 2, Replicas: 1, Leaders: 1, UnknownSizes: 1, UnknownRates: 1}
	if summary(r) != "drain [2 3]" || r.Moves[0].Bytes != balance.Unknown || r.After[1] != want {
		t.Errorf("got %+v", r)
	}
}

// TestEquallyFullDisksAreBalanced covers brokers that share a volume, or whose volumes hold other data.
func TestEquallyFullDisksAreBalanced(t *testing.T) {
	for used, want := range map[int64]int{77: 6, 80: 0} {
		c := balance.Cluster{Brokers: brokers(6), Partitions: striped("t", 12, 3)}
		for i := range c.Brokers {
			c.Brokers[i].Dirs = []balance.Dir{disk(used)}
		}
		for i := range c.Partitions {
			c.Partitions[i].Bytes = mib
		}
		if after := balance.Plan(c, balance.Options{}).After; after[5].Replicas != want {
			t.Errorf("with disks %d %% full: got %+v, want %d replicas on a new broker", used, after, want)
		}
	}
}

func TestGrowthSpreadsEachTopic(t *testing.T) {
	c := balance.Cluster{Brokers: brokers(6), Partitions: workload(rand.New(rand.NewPCG(1, 0)), 10, 12, 3, 0)}
	counts := map[string]int{}
	for _, p := range execute(c, balance.Plan(c, balance.Options{}).Moves).Partitions {
		for _, id := range p.Replicas {
			counts[fmt.Sprint(p.Topic, " on broker ", id)]++
		}
	}
	for name, n := range counts {
		if n < 4 || n > 8 || len(counts) != 60 {
			t.Errorf("%d replicas of %s, want about 6", n, name)
		}
	}
}

func TestTrafficDecisions(t *testing.T) {
	for _, c := range []struct {
		name      string
		hot       []int // the partitions with traffic; broker 1 leads the multiples of 3
		rate      int64
		wantMoves bool
		want      balance.ViolationKind
	}{
		{"leaders on one broker", []int{0, 3, 6}, 10 * mib, true, ""},
		{"trivial traffic", []int{0, 3, 6}, 10 << 10, false, ""},
		{"one partition", []int{0}, 10 * mib, false, balance.PartitionTooLarge},
		{"four partitions on three brokers", []int{0, 1, 2, 3}, 10 * mib, false, balance.Uneven},
	} {
		cluster := balance.Cluster{Brokers: brokers(3), Partitions: striped("t", 12, 3)}
		for _, i := range c.hot {
			withRates(cluster.Partitions[i:i+1], c.rate)
		}
		r := balance.Plan(cluster, balance.Options{})
		var kind balance.ViolationKind
		if len(r.Violations) > 0 {
			kind = r.Violations[0].Kind
		}
		if len(r.Moves) > 0 != c.wantMoves || kind != c.want || deviation(r.After, leadersOf) > 0 || c.wantMoves && deviation(r.After, trafficOf) > 0 {
			t.Errorf("%s: got %+v", c.name, r)
		}
	}
}

// TestHotTopicIsSwapped uses a cluster so small that the counts leave no slack.
func TestHotTopicIsSwapped(t *testing.T) {
	c := balance.Cluster{Brokers: brokers(2)}
	for i := range 4 {
		c.Partitions = append(c.Partitions, withRates([]balance.Partition{partition("hot", i, 1)}, 10*mib)[0], partition("idle", i, 2))
	}
	r := balance.Plan(c, balance.Options{})
	if want := "broker 1 transfers 80.0 MiB/s, and its even share is 40.0 MiB/s"; len(r.Moves) != 4 || r.Moves[0].Reason != want ||
		deviation(r.After, trafficOf) > 0 || deviation(r.After, replicasOf) > 0 {
		t.Errorf("got %+v", r)
	}
}

func TestUnequalRacksLimitTheShares(t *testing.T) {
	c := balance.Cluster{Brokers: brokers(6, "a", "b", "c", "a", "a", "b"), Partitions: withRates(striped("t", 60, 3), mib)}
	r := balance.Plan(c, balance.Options{ExactCounts: true})
	var got []int
	for _, l := range r.After {
		got = append(got, l.Replicas)
	}
	if want := []int{20, 30, 60, 20, 20, 30}; !slices.Equal(got, want) || len(r.Violations) > 0 {
		t.Errorf("got replica counts %v and findings %+v, want %v and none", got, r.Violations, want)
	}
}

func TestMissingReplicasComeFirst(t *testing.T) {
	c := onePartition(1, 2)
	c.Partitions, c.Brokers[3].State = append(c.Partitions, partition("u", 0, 1, 4)), balance.Lost
	if moves := balance.Plan(c, balance.Options{}).Moves; len(moves) != 2 || moves[0].Reason != "broker 4 is lost" || moves[1].Goal != balance.RackPlacement {
		t.Errorf("got %+v", moves)
	}
}
