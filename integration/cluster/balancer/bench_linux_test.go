//go:build processes

package balancer

import (
	"slices"
	"testing"
	"time"
)

// baselinePeriod is how long the latency is measured before the disturbance, and again after convergence.
const baselinePeriod = 15 * time.Second

// BenchmarkBalancer reports the produce latency during each scenario, and the bytes moved against their lower bound. The cluster receives 1,000
// records per second with acks=all, and holds 1.1 GB except in the hot scenario. Only the interval and the down time are shorter than their defaults.
//
// "moving" covers the time from the first move to the last. "overall" covers the time from the disturbance to convergence, so it includes the start
// of the new brokers or the failover of the lost one.
func BenchmarkBalancer(b *testing.B) {
	for _, s := range scenarios {
		b.Run(s.name, func(b *testing.B) {
			z := size{partitionBytes: 2 << 20, recordsPerSecond: 500, recordBytes: 100}
			if s.end.Traffic > 0 {
				// The initial fill counts as traffic for several minutes, and a large one would hide the hot topic.
				z.partitionBytes = fillRecordBytes
			}
			r := startRun(b, s, z, 2*time.Second, "broker.down.ms=5000")
			time.Sleep(baselinePeriod)
			o := r.play()
			time.Sleep(baselinePeriod)
			r.verify()
			baseline, moving := r.p99(o.disturbed.Add(-baselinePeriod), o.disturbed), r.p99(o.movesBegan, o.movesEnded)
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(baseline, "p99-baseline-ms")
			b.ReportMetric(moving, "p99-moving-ms")
			b.ReportMetric(moving/baseline, "p99-moving/baseline")
			b.ReportMetric(r.p99(o.disturbed, o.converged), "p99-overall-ms")
			b.ReportMetric(r.p99(o.converged, o.converged.Add(baselinePeriod)), "p99-after-ms")
			b.ReportMetric(o.movesEnded.Sub(o.movesBegan).Seconds(), "moving-s")
			b.ReportMetric(o.converged.Sub(o.disturbed).Seconds(), "overall-s")
			b.ReportMetric(float64(o.moved)/1e6, "moved-MB")
			b.ReportMetric(float64(o.moved)/float64(o.bound), "moved/bound")
		})
	}
}

// p99 returns the 99th percentile, in milliseconds, of the latency of the records that were sent in a period. The workloads must have stopped.
func (r *run) p99(from, to time.Time) float64 {
	var latencies []time.Duration
	for _, w := range r.workloads {
		for _, s := range w.samples {
			if !s.sent.Before(from) && s.sent.Before(to) {
				latencies = append(latencies, s.latency)
			}
		}
	}
	if len(latencies) == 0 {
		r.t.Fatalf("no record was sent between %v and %v", from, to)
	}
	slices.Sort(latencies)
	return latencies[len(latencies)*99/100].Seconds() * 1000
}
