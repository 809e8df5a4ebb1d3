package balance_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"kvorum/internal/balance"
	"kvorum/internal/balance/balancetest"
	"kvorum/internal/testkit/testtier"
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
			b.ReportMetric(float64(len(r.Violations)), "findings")
		})
	}
}

// BenchmarkHotTopics compares the bytes that a plan copies with the lower bounds, for hot topics of several sizes and rates on three of six brokers. A
// plan that leaves traffic uneven is compared with the bound for the deviation that it reaches, which is an easier goal, so such plans are
// reported separately. The bounds take a few minutes.
func BenchmarkHotTopics(b *testing.B) {
	testtier.Manual(b, "KVORUM_BENCH")
	for _, partitionCounts := range [][]int{{6, 12, 24, 48}, {7, 8, 9, 10, 11}} {
		b.Run(fmt.Sprintf("%d to %d partitions", partitionCounts[0], slices.Max(partitionCounts)), func(b *testing.B) {
			clusters := hotTopicClusters(partitionCounts)
			plans := make([]balance.Result, len(clusters))
			for b.Loop() {
				for i, c := range clusters {
					plans[i] = balance.Plan(c, balance.Options{})
				}
			}
			reportBytes(b, clusters, plans)
			const samples = 5
			replanned, random := 0, rand.New(rand.NewPCG(1, 0))
			for i, c := range clusters {
				for range samples {
					if len(balance.Plan(jitter(execute(c, plans[i].Moves), random, 0.05), balance.Options{}).Moves) > 0 {
						replanned++
					}
				}
			}
			b.ReportMetric(100*float64(replanned)/float64(samples*len(clusters)), "%-replanned-after-noise")
		})
	}
}

// reportBytes compares each plan with the lower bound for an end state that the plan satisfies. It fails if the plan misses that end state, because the
// bound would then be too high, or if the plan copies less than the bound.
func reportBytes(b *testing.B, clusters []balance.Cluster, plans []balance.Result) {
	var even, evenLoose, uneven []float64
	var impossible, worstDeviation float64
	for i, c := range clusters {
		plan, end := plans[i], evenEndState(c)
		missesRacks := slices.ContainsFunc(plan.Violations, func(f balance.Violation) bool { return f.Goal == balance.RackPlacement })
		if missesRacks || deviation(plan.After, replicasOf) > end.Replicas+1e-9 || deviation(plan.After, leadersOf) > end.Leaders+1e-9 {
			b.Fatalf("case %d: the plan violates the racks or leaves counts uneven: %+v", i, plan.After)
		}
		bound, possible := balancetest.TightLowerBound(c, end)
		moved, reached := float64(copied(plan.Moves)), deviation(plan.After, trafficOf)
		isEven := reached <= end.Traffic
		if !isEven {
			if !possible {
				impossible++
			}
			end.Traffic, worstDeviation = reached+1e-6, max(worstDeviation, reached)
			bound, possible = balancetest.TightLowerBound(c, end)
		}
		if !possible || moved == 0 || moved < float64(bound) {
			b.Fatalf("case %d: the plan copies %.0f bytes, and the lower bound is %d (possible: %t)", i, moved, bound, possible)
		}
		if isEven {
			even, evenLoose = append(even, moved/float64(bound)), append(evenLoose, moved/float64(balancetest.LowerBound(c, end)))
		} else {
			uneven = append(uneven, moved/float64(bound))
		}
	}
	reportRatios(b, "even", even)
	reportRatios(b, "even-loose-bound", evenLoose)
	reportRatios(b, "uneven", uneven)
	b.ReportMetric(impossible, "proven-impossible-cases")
	b.ReportMetric(100*worstDeviation, "%-worst-uneven-deviation")
}

// reportRatios reports the distribution of the bytes moved divided by the lower bound.
func reportRatios(b *testing.B, name string, ratios []float64) {
	if b.ReportMetric(float64(len(ratios)), name+"-cases"); len(ratios) == 0 {
		return
	}
	slices.Sort(ratios)
	within, _ := slices.BinarySearch(ratios, maxOverBound+1e-6)
	b.ReportMetric(float64(within), name+"-within-target")
	b.ReportMetric(ratios[len(ratios)/2], name+"-median")
	b.ReportMetric(ratios[len(ratios)-1], name+"-worst")
}

// hotTopicClusters returns clusters with and without racks and skewed sizes, each with a new topic that has 1 to 10 times their produce rate.
func hotTopicClusters(partitionCounts []int) (all []balance.Cluster) {
	for _, partitions := range partitionCounts {
		for _, load := range []struct{ produce, fanOut int64 }{{1, 1}, {1, 10}, {3, 1}, {3, 10}, {10, 1}, {10, 10}} {
			for variant := range 4 {
				h := hotTopic{partitions: partitions, produce: load.produce, fanOut: load.fanOut, racks: variant%2 == 1, skew: float64(variant/2) * 1.5}
				all = append(all, h.cluster(uint64(len(all))))
			}
		}
	}
	return all
}
