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
			if end.Racks && c.Brokers[to[0]].Rack == c.Brokers[to[1]].Rack {
				continue
			}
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
		c := balance.Cluster{Brokers: []balance.Broker{{ID: 0, Rack: "a"}, {ID: 1, Rack: "a"}, {ID: 2, Rack: "b"}}}
		tolerance := rapid.SampledFrom([]float64{0, 0.1, 0.3, 0.6})
		for range rapid.IntRange(3, 5).Draw(t, "partitions") {
			c.Partitions = append(c.Partitions, balance.Partition{
				Replicas: rapid.Permutation([]int32{0, 1, 2}).Draw(t, "replicas")[:2], Bytes: rapid.Int64Range(50, 200).Draw(t, "bytes"),
				ProduceRate: rapid.Int64Range(0, 20).Draw(t, "produce"), FetchRate: rapid.Int64Range(0, 20).Draw(t, "fetch"),
			})
		}
		for i := range rapid.IntRange(1, len(c.Partitions)).Draw(t, "partitions with equal rates") {
			c.Partitions[i].ProduceRate, c.Partitions[i].FetchRate = c.Partitions[0].ProduceRate, c.Partitions[0].FetchRate
		}
		end := EndState{Replicas: tolerance.Draw(t, "replicas"), Bytes: tolerance.Draw(t, "bytes"), Traffic: tolerance.Draw(t, "traffic")}
		end.Leaders, end.Racks = tolerance.Draw(t, "leaders"), rapid.Bool().Draw(t, "racks")
		least, exists := optimum(c, end)
		if !exists {
			return
		}
		if tight, possible := TightLowerBound(c, end); !possible || tight > least || LowerBound(c, end) > tight {
			t.Fatalf("the bounds are %d and %d (possible: %t), but copying %d bytes is enough", LowerBound(c, end), tight, possible, least)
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

// TestTightBoundDoesNotSplitPartitions has equal partitions on the first of two brokers. Four need two moves, and three cannot be even.
func TestTightBoundDoesNotSplitPartitions(t *testing.T) {
	p, end := balance.Partition{Replicas: []int32{0}, Bytes: 1000, ProduceRate: 10}, EndState{Traffic: 0.3}
	c := balance.Cluster{Brokers: []balance.Broker{{ID: 0}, {ID: 1}}, Partitions: []balance.Partition{p, p, p, p}}
	if bound, possible := TightLowerBound(c, end); bound != 2000 || !possible || LowerBound(c, end) > 1400 {
		t.Errorf("got %d (possible: %t) and a loose bound of %d, want 2000 and 1400", bound, possible, LowerBound(c, end))
	}
	c.Partitions = c.Partitions[:3]
	if _, possible := TightLowerBound(c, end); possible {
		t.Error("three partitions can be spread evenly over two brokers")
	}
}
