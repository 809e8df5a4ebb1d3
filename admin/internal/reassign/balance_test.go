package reassign

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// TestBalance balances random assignments. Each partition must keep its replication factor and distinct replicas, all replicas must be on the target
// brokers, and the replica counts must differ by at most one.
func TestBalance(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		old := rapid.IntRange(1, 8).Draw(t, "old brokers")
		brokers := make([]int32, rapid.IntRange(1, 8).Draw(t, "brokers"))
		for i := range brokers {
			brokers[i] = int32(i + rapid.IntRange(0, 1).Draw(t, "shift")*100 + 1)
		}
		slices.Sort(brokers)
		brokers = slices.Compact(brokers)
		factor := rapid.IntRange(1, min(old, len(brokers))).Draw(t, "replicas")
		all := make([]*assignment, rapid.IntRange(1, 40).Draw(t, "partitions"))
		for i := range all {
			ids := rapid.Permutation([]int32{1, 2, 3, 4, 5, 6, 7, 8}[:old]).Draw(t, "placement")
			all[i] = &assignment{topic: "t", partition: int32(i), replicas: slices.Clone(ids[:factor])}
		}
		(&balancer{brokers: brokers, weight: unitWeight}).spread(all, 0)
		balanceLeaders(all)
		count := map[int32]int{}
		for _, p := range all {
			if len(p.replicas) != factor || len(slices.Compact(slices.Sorted(slices.Values(p.replicas)))) != factor {
				t.Fatalf("partition %d has replicas %v, want %d distinct ones", p.partition, p.replicas, factor)
			}
			for _, r := range p.replicas {
				if !slices.Contains(brokers, r) {
					t.Fatalf("partition %d is on broker %d, want one of %v", p.partition, r, brokers)
				}
				count[r]++
			}
		}
		counts := make([]int, len(brokers))
		for i, b := range brokers {
			counts[i] = count[b]
		}
		if slices.Max(counts)-slices.Min(counts) > 1 {
			t.Fatalf("brokers %v have %v replicas", brokers, counts)
		}
	})
}

// TestBalanceRacks checks that each partition spans as many racks as possible after balancing.
func TestBalanceRacks(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		brokers, racks, names := []int32{1, 2, 3, 4, 5, 6}, map[int32]string{}, map[string]bool{}
		for _, b := range brokers {
			racks[b] = rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "rack")
			names[racks[b]] = true
		}
		all := make([]*assignment, rapid.IntRange(1, 40).Draw(t, "partitions"))
		for i := range all {
			all[i] = &assignment{topic: "t", partition: int32(i),
				replicas: slices.Clone(rapid.Permutation(brokers).Draw(t, "placement")[:rapid.IntRange(1, 4).Draw(t, "replicas")])}
		}
		(&balancer{brokers: brokers, racks: racks, weight: unitWeight}).spread(all, 0)
		for _, p := range all {
			if got, want := p.inRacks(0, p.replicas[0], racks), min(len(p.replicas), len(names)); got != want {
				t.Fatalf("replicas %v span %d racks of %v, want %d", p.replicas, got, racks, want)
			}
		}
	})
}

// TestBalanceBytes checks that no further move would improve the balance by more than the 5% slack.
func TestBalanceBytes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		brokers := []int32{1, 2, 3, 4}
		all := make([]*assignment, rapid.IntRange(1, 40).Draw(t, "partitions"))
		total := int64(0)
		for i := range all {
			all[i] = &assignment{topic: "t", partition: int32(i), replicas: slices.Clone(rapid.Permutation(brokers).Draw(t, "placement")[:2]),
				bytes: rapid.Int64Range(0, 1000).Draw(t, "bytes")}
			total += 2 * all[i].bytes
		}
		slack, err := sortBySize(all, len(brokers))
		if err != nil {
			t.Fatal(err)
		}
		(&balancer{brokers: brokers, weight: (*assignment).weight, slack: slack}).spread(all, 0)
		load := map[int32]int64{}
		for _, b := range loads(all, brokers) {
			load[b.Broker] = b.Bytes
		}
		for _, p := range all {
			for _, r := range p.replicas {
				for _, b := range brokers {
					if !slices.Contains(p.replicas, b) && p.bytes > 0 && load[r] > load[b]+p.bytes+total/4/20 {
						t.Fatalf("loads are %v, but moving %d bytes from broker %d to %d would improve them", load, p.bytes, r, b)
					}
				}
			}
		}
		all[0].bytes = -1
		if _, err := sortBySize(all, len(brokers)); err == nil || !strings.Contains(err.Error(), "is unknown") {
			t.Fatalf("balancing without sizes: got %v", err)
		}
	})
}

// TestBalanceReplicas checks that new replicas go to other racks and that the least valuable replicas are removed.
func TestBalanceReplicas(t *testing.T) {
	racks := map[int32]string{1: "a", 2: "a", 3: "b", 4: "b"}
	for _, c := range []struct {
		name          string
		replicas, isr []int32
		brokers       []int32
		count         int
		want          []int32
	}{
		{"more", []int32{1}, []int32{1}, []int32{1, 2, 3}, 2, []int32{1, 3}},
		{"removes an out-of-sync replica", []int32{1, 3, 4}, []int32{1, 4}, []int32{1, 2, 3, 4}, 2, []int32{1, 4}},
		{"removes a replica that shares a rack", []int32{1, 2, 3}, []int32{1, 2, 3}, []int32{1, 2, 3, 4}, 2, []int32{1, 3}},
		{"removes a replica on a drained broker", []int32{1, 3}, []int32{1, 3}, []int32{2, 3}, 1, []int32{3}},
	} {
		p := &assignment{topic: "t", replicas: slices.Clone(c.replicas), isr: c.isr}
		f := &balancer{brokers: c.brokers, racks: racks, weight: unitWeight}
		if f.spread([]*assignment{p}, c.count); !slices.Equal(p.replicas, c.want) {
			t.Errorf("%s: replicas %v become %v, want %v", c.name, c.replicas, p.replicas, c.want)
		}
	}
}

// TestBalanceNeedsABroker checks that the last broker cannot be drained, and that the error asks for another broker instead of fewer replicas.
func TestBalanceNeedsABroker(t *testing.T) {
	all := []*assignment{{topic: "t", replicas: []int32{1}}}
	if _, err := (Balance{Without: []int32{1}}).targetBrokers(all, []int32{1}); err == nil || !strings.Contains(err.Error(), "start another broker first") {
		t.Errorf("draining the only broker: got %v", err)
	}
	if got, err := (Balance{Without: []int32{1}}).targetBrokers(all, []int32{1, 2}); err != nil || !slices.Equal(got, []int32{2}) {
		t.Errorf("draining one of two brokers: got targets %v, %v", got, err)
	}
}
