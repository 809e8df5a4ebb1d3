package balance_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"kvorum/internal/balance"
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
