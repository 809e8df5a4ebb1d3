package balance_test

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"kvorum/internal/balance"
	"kvorum/internal/balance/balancetest"
)

// rackedCluster generates a cluster like anyCluster, in which one rack has no name and some out-of-sync replicas are in failed log directories.
func rackedCluster(t *rapid.T) balance.Cluster {
	c := anyCluster(t)
	for i, b := range c.Brokers {
		if b.Rack == "1" {
			c.Brokers[i].Rack = ""
		}
	}
	failed := rapid.Int32Range(0, 9).Draw(t, "broker with a failed directory")
	for i := range c.Partitions {
		if p := &c.Partitions[i]; i%2 == 0 && p.Leader != failed && slices.Contains(p.Replicas, failed) {
			p.ISR, p.Failed = without(p.ISR, []int32{failed}), []int32{failed}
		}
	}
	return c
}

// selectIDs returns the IDs of the brokers that match.
func selectIDs(c balance.Cluster, matches func(balance.Broker) bool) (ids []int32) {
	for _, b := range c.Brokers {
		if matches(b) {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

func receives(b balance.Broker) bool { return b.State == balance.Live && !b.Draining && !b.Cordoned }

func isLost(b balance.Broker) bool { return b.State == balance.Lost }

// TestNoPlanCrowdsARack checks that a move increases the largest share of a rack only as far as every other placement would. A drain must also consider
// the brokers that are down, cordoned or full. A missing replica need not wait for them.
func TestNoPlanCrowdsARack(t *testing.T) {
	t.Parallel()
	goals := [][]balance.Goal{nil, nil, {balance.Drain}, {balance.Drain, balance.ReplicationFactor}, {balance.DiskUsage}, {balance.ReplicaCount},
		{balance.ReplicaBytes}, {balance.LeaderRacks}, {balance.NetworkTraffic}}
	rapid.Check(t, func(t *rapid.T) {
		c := rackedCluster(t)
		o := balance.Options{
			Goals: rapid.SampledFrom(goals).Draw(t, "goals"), ExactCounts: rapid.Bool().Draw(t, "exact"), Force: rapid.Bool().Draw(t, "force"),
			ReplicationFactor: max(rapid.IntRange(-10, 6).Draw(t, "replication factor"), 0),
		}
		at, rackOf := indexOf(c), func(id int32) string { return c.Brokers[id-1].Rack }
		draining := selectIDs(c, func(b balance.Broker) bool { return b.Draining })
		for _, m := range balance.Plan(c, o).Moves {
			lost := append(selectIDs(c, isLost), c.Partitions[at[key{m.Topic, m.Partition}]].Failed...)
			from, to := without(m.From, lost), without(m.To, lost)
			candidates := selectIDs(c, func(b balance.Broker) bool { return !b.Draining && !isLost(b) })
			if len(to) > len(from) || len(without(m.From, m.To)) > len(without(from, to)) {
				candidates = selectIDs(c, func(b balance.Broker) bool { return receives(b) && len(b.Dirs) == 0 })
			}
			fixed := without(from, without(draining, to))
			least := balancetest.LeastLargestShare(fixed, without(candidates, m.From), len(to)-len(fixed), rackOf)
			if got := balancetest.LargestShare(to, rackOf); got > max(balancetest.LargestShare(from, rackOf), least) {
				t.Fatalf("%+v puts %d replicas into one rack of %+v, although %d are possible", m, got, c.Brokers, least)
			}
		}
	})
}

// TestCrowdedRacksAreRepaired checks that plans end, and leave each partition with the best spread that the available brokers allow.
func TestCrowdedRacksAreRepaired(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		c := rackedCluster(t)
		for i := range c.Brokers {
			c.Brokers[i].Dirs = nil
		}
		for stage, staged := 0, true; ; stage++ {
			r := balance.Plan(c, balance.Options{})
			if len(r.Moves) == 0 {
				break
			}
			if !staged || stage == 20 {
				t.Fatalf("plan %d (staged: %t) is followed by %+v", stage, staged, r.Moves)
			}
			c, staged = execute(c, r.Moves), r.Staged
		}
		available, rackOf := selectIDs(c, receives), func(id int32) string { return c.Brokers[id-1].Rack }
		for _, p := range c.Partitions {
			if p.Frozen || p.Excluded || p.Leader < 0 {
				continue
			}
			replicas := without(p.Replicas, append(selectIDs(c, isLost), p.Failed...))
			fixed := without(replicas, available)
			least := balancetest.LeastLargestShare(fixed, without(available, p.Failed), len(replicas)-len(fixed), rackOf)
			if got := balancetest.LargestShare(replicas, rackOf); got > least {
				t.Fatalf("%+v keeps %d replicas in one rack of %+v, although %d are possible", p, got, c.Brokers, least)
			}
		}
	})
}

// TestTwoRacksKeepTwoReplicasEach adds a broker to one of two racks, and then drains a broker of the other. The even shares must follow the racks, or the
// planner would report an imbalance that it must not fix.
func TestTwoRacksKeepTwoReplicasEach(t *testing.T) {
	c := balance.Cluster{Brokers: brokers(7, "east", "west")}
	for i := range int32(24) {
		c.Partitions = append(c.Partitions, partition("t", int(i), i%6+1, (i+1)%6+1, (i+2)%6+1, (i+3)%6+1))
	}
	for _, want := range [][]int{{12, 16, 12, 16, 12, 16, 12}, {12, 24, 12, 24, 12, 0, 12}} {
		r := balance.Plan(c, balance.Options{ExactCounts: true})
		var got []int
		for _, l := range r.After {
			got = append(got, l.Replicas)
		}
		if !slices.Equal(got, want) || len(r.Violations) > 0 {
			t.Errorf("got replica counts %v and findings %+v, want %v and no findings", got, r.Violations, want)
		}
		c = execute(c, r.Moves)
		for _, p := range c.Partitions {
			if balancetest.LargestShare(p.Replicas, func(id int32) string { return c.Brokers[id-1].Rack }) != 2 {
				t.Errorf("partition %d has replicas %v", p.Index, p.Replicas)
			}
		}
		c.Brokers[5].Draining = true
	}
}

// TestFindingsNameTheUnavailableBrokers has brokers 1 and 2 in one rack, and 3 and 4 in another.
func TestFindingsNameTheUnavailableBrokers(t *testing.T) {
	for want, c := range map[string]struct {
		replicas, cordoned []int32
		draining           int32
	}{
		"off broker 1 because the racks with fewer replicas have no available broker: start, repair, uncordon or decommission broker 2": {
			[]int32{1, 3}, []int32{2}, 1,
		},
		"off broker 1 because no other broker can receive a replica: add a broker, or start, repair or uncordon broker 4": {[]int32{1, 2, 3}, []int32{4}, 1},
		"over the racks because the racks with fewer replicas have no available broker: start, repair, uncordon or decommission brokers 3, 4": {
			[]int32{1, 2}, []int32{3, 4}, 0,
		},
	} {
		cluster := onePartition(c.replicas...)
		for i := range cluster.Brokers {
			b := &cluster.Brokers[i]
			b.Cordoned, b.Draining = slices.Contains(c.cordoned, b.ID), b.ID == c.draining
		}
		found := balance.Plan(cluster, balance.Options{}).Violations
		if !slices.ContainsFunc(found, func(f balance.Violation) bool { return strings.HasSuffix(f.Message, want) }) {
			t.Errorf("got %+v, want a message that ends with %q", found, want)
		}
	}
}
