package balance_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"kvorum/internal/balance"
	"kvorum/internal/balance/balancetest"
	"kvorum/internal/testtier"
)

// BenchmarkPlan plans for 200 brokers in four racks and 200,000 partitions with three replicas each.
func BenchmarkPlan(b *testing.B) {
	testtier.Manual(b, "KVORUM_BENCH")
	racks := []string{"a", "b", "c", "d"}
	base := balance.Cluster{Brokers: brokers(200, racks...), Partitions: workload(rand.New(rand.NewPCG(1, 0)), 4000, 50, 200, 1)}
	random := rand.New(rand.NewPCG(2, 0))
	for i := range base.Partitions {
		p, rack := &base.Partitions[i], random.IntN(len(racks))
		for j := range p.Replicas {
			p.Replicas[j] = int32(random.IntN(50)*len(racks) + (rack+j)%len(racks) + 1)
		}
		p.Leader = p.Replicas[0]
	}
	base = execute(base, balance.Plan(base, balance.Options{}).Moves)
	for _, s := range []struct {
		name    string
		disturb func(c *balance.Cluster)
	}{
		{"balanced", func(*balance.Cluster) {}},
		{"20 new brokers", func(c *balance.Cluster) { c.Brokers = brokers(220, racks...) }},
		{"lost broker", func(c *balance.Cluster) { lose(c, 7) }},
		{"full disk", func(c *balance.Cluster) { setDisk(*c, 7, 0.95) }},
		{"hot topics", func(c *balance.Cluster) {
			for t := range 10 {
				c.Partitions = append(c.Partitions, withRates(striped(fmt.Sprint("topic-hot-", t), 100, 20), 100*mib)...)
			}
		}},
		{"indivisible hot partitions", func(c *balance.Cluster) { withRates(c.Partitions[:10], 10*gib) }},
		{"bad racks", func(c *balance.Cluster) {
			for i := range c.Brokers {
				c.Brokers[i].Rack = racks[i/50]
			}
		}},
	} {
		b.Run(s.name, func(b *testing.B) {
			c := balance.Cluster{Brokers: slices.Clone(base.Brokers), Partitions: slices.Clone(base.Partitions)}
			s.disturb(&c)
			b.ReportAllocs()
			var r balance.Result
			for b.Loop() {
				r = balance.Plan(c, balance.Options{})
			}
			b.ReportMetric(float64(len(r.Moves)), "moves")
			b.ReportMetric(float64(len(r.Findings)), "findings")
		})
	}
}

// BenchmarkHotTopics compares the bytes that a plan copies with the lower bound, for hot topics of several sizes and rates on three of six brokers.
func BenchmarkHotTopics(b *testing.B) {
	testtier.Manual(b, "KVORUM_BENCH")
	for name, partitionCounts := range map[string][]int{"multiples of the broker count": {6, 12, 24, 48}, "7 to 11 partitions": {7, 8, 9, 10, 11}} {
		b.Run(name, func(b *testing.B) {
			clusters := hotTopicClusters(partitionCounts)
			ratios := make([]float64, len(clusters))
			for b.Loop() {
				for i, c := range clusters {
					bound := balancetest.LowerBound(c, balancetest.EndState{Replicas: 0.1, Leaders: 0.1, Traffic: 0.1})
					ratios[i] = float64(copied(balance.Plan(c, balance.Options{}).Moves)+1) / float64(bound+1)
				}
			}
			slices.Sort(ratios)
			b.ReportMetric(float64(len(ratios)), "cases")
			b.ReportMetric(ratios[len(ratios)/2], "median-moved/bound")
			b.ReportMetric(ratios[len(ratios)-1], "worst-moved/bound")
		})
	}
}

// hotTopicClusters returns balanced clusters with and without racks and skewed sizes, each with a new topic that has 1 to 10 times their produce rate.
func hotTopicClusters(partitionCounts []int) (all []balance.Cluster) {
	for _, partitions := range partitionCounts {
		for _, load := range []struct{ produce, fanOut int64 }{{1, 1}, {1, 10}, {3, 1}, {3, 10}, {10, 1}, {10, 10}} {
			for variant := range 4 {
				racks, skew := [][]string{nil, {"a", "b", "c"}}[variant%2], float64(variant/2)*1.5
				c := balance.Cluster{Brokers: brokers(6, racks...), Partitions: workload(rand.New(rand.NewPCG(uint64(len(all)), 0)), 20, 12, 6, skew)}
				c = execute(c, balance.Plan(c, balance.Options{}).Moves)
				var rate int64
				for _, p := range c.Partitions {
					rate += p.ProduceRate
				}
				for _, p := range withRates(striped("hot", partitions, 3), load.produce*rate/int64(partitions)) {
					p.FetchRate *= load.fanOut
					c.Partitions = append(c.Partitions, p)
				}
				all = append(all, c)
			}
		}
	}
	return all
}
