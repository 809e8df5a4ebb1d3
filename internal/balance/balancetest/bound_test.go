package balancetest

import (
	"math"
	"testing"

	"pgregory.net/rapid"

	"kvorum/internal/balance"
)

// optimum returns the least bytes to copy, by trying every assignment of two replicas per partition to three brokers.
func optimum(c balance.Cluster, end EndState) (least int64, exists bool) {
	least, a := math.MaxInt64, averagesOf(c)
	within := func(load, average, tolerance float64) bool {
		return tolerance == 0 || math.Abs(load-average) <= tolerance*average
	}
	type load struct {
		averages
		leaders float64
	}
	var place func(rest []balance.Partition, loads [3]load, copied int64)
	place = func(rest []balance.Partition, loads [3]load, copied int64) {
		if len(rest) == 0 {
			for _, l := range loads {
				if !within(l.replicas, a.replicas, end.Replicas) || !within(l.bytes, a.bytes, end.Bytes) || !within(l.traffic, a.traffic, end.Traffic) ||
					!within(l.leaders, float64(len(c.Partitions))/3, end.Leaders) {
					return
				}
			}
			least, exists = min(least, copied), true
			return
		}
		p := rest[0]
		for _, to := range [][2]int32{{0, 1}, {0, 2}, {1, 0}, {1, 2}, {2, 0}, {2, 1}} {
			next, bytes := loads, copied
			next[to[0]].leaders++
			for i, traffic := range []float64{asLeader(p), asFollower(p)} {
				l := &next[to[i]]
				l.replicas, l.bytes, l.traffic = l.replicas+1, l.bytes+float64(p.Bytes), l.traffic+traffic
				if to[i] != p.Replicas[0] && to[i] != p.Replicas[1] {
					bytes += p.Bytes
				}
			}
			place(rest[1:], next, bytes)
		}
	}
	place(c.Partitions, [3]load{}, 0)
	return least, exists
}

func TestBoundNeverExceedsTheOptimum(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c, tolerance := balance.Cluster{Brokers: []balance.Broker{{ID: 0}, {ID: 1}, {ID: 2}}}, rapid.SampledFrom([]float64{0, 0.1, 0.3})
		for range rapid.IntRange(3, 5).Draw(t, "partitions") {
			c.Partitions = append(c.Partitions, balance.Partition{
				Replicas: rapid.Permutation([]int32{0, 1, 2}).Draw(t, "replicas")[:2], Bytes: rapid.Int64Range(50, 200).Draw(t, "bytes"),
				ProduceRate: rapid.Int64Range(0, 20).Draw(t, "produce"), FetchRate: rapid.Int64Range(0, 20).Draw(t, "fetch"),
			})
		}
		end := EndState{Replicas: tolerance.Draw(t, "replicas"), Bytes: tolerance.Draw(t, "bytes"), Traffic: tolerance.Draw(t, "traffic")}
		end.Leaders = tolerance.Draw(t, "leaders")
		if least, exists := optimum(c, end); exists && LowerBound(c, end) > least {
			t.Fatalf("the bound is %d, but copying %d bytes is enough", LowerBound(c, end), least)
		}
	})
}

// TestBoundCombinesTrafficAndCounts has two busy partitions on one broker and two idle ones on another. Even traffic needs one move, and even counts then
// need a second one.
func TestBoundCombinesTrafficAndCounts(t *testing.T) {
	c := balance.Cluster{Brokers: []balance.Broker{{ID: 0}, {ID: 1}}}
	for range 2 {
		c.Partitions = append(c.Partitions,
			balance.Partition{Replicas: []int32{0}, Bytes: 1000, ProduceRate: 10}, balance.Partition{Replicas: []int32{1}, Bytes: 1000})
	}
	if bound := LowerBound(c, EndState{Replicas: 0.01, Traffic: 0.01}); bound < 1900 || bound > 2000 {
		t.Errorf("the bound is %d, want just under 2000", bound)
	}
}
