//go:build processes

package bench

import (
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// TestCommitsIdle compares the CPU time of six idle nodes with the baseline. Both clusters are sampled during the same intervals. The test fails on a
// statistically significant increase.
func TestCommitsIdle(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH", "KVORUM_BENCH_COMMIT")
	clusters := map[string]target{"before": startSix(t, baselineBinary(t)), "now": startSix(t, cluster.Binary(t))}
	time.Sleep(sizes.idle) // let background work from startup finish
	taken, sum := map[string][]float64{}, map[string]float64{}
	for turn := range sizes.pairs + 1 {
		for which, nodes := range clusters {
			last := sum[which]
			sum[which] = nodes.cpuSeconds(t)
			if turn > 0 {
				taken[which] = append(taken[which], max(1e-9, sum[which]-last))
			}
		}
		time.Sleep(sizes.idle)
	}
	compareTimes(t, "six idle nodes, CPU time in "+sizes.idle.String(), taken["now"], taken["before"])
}
