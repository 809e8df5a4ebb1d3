//go:build processes

package bench

import (
	"slices"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// TestCommitsStart compares the time from the start of a formatted node's process to the first acknowledged record with the baseline. It fails on a
// statistically significant increase.
func TestCommitsStart(t *testing.T) {
	binaries := map[string]string{"before": baselineBinary(t), "now": cluster.Binary(t)}
	took := map[string][]float64{}
	alternate(sizes.pairs, "now", "before", func(_ int, which string) {
		node := cluster.FormatSingleOf(t.Context(), t, binaries[which], propertiesOf(t, binaries[which]))
		took[which] = append(took[which], startToFirst(t, node).Seconds())
		node.Kill()
	})
	compareTimes(t, "startup to the first record", took["now"], took["before"])
}

// TestCommitsTopics compares the latency and CPU time of sequential topic creation with the baseline, on one node and on six.
func TestCommitsTopics(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH", "KVORUM_BENCH_COMMIT")
	onOneAndSix(t, func(t *testing.T, name string, nodes map[string]target) {
		median, cpu := map[string][]float64{}, map[string][]float64{}
		alternate(sizes.pairs+1, "now", "before", func(pair int, which string) {
			l := nodes[which]
			spent := l.cpuSeconds(t)
			r := createTopics(t, []string{l.bootstrap}, int16(l.replicas), 1, sizes.pairRound, 1<<30)
			if pair > 0 { // the first pair is a warm-up
				median[which] = append(median[which], quantile(r.took, 0.5).Seconds())
				cpu[which] = append(cpu[which], max(1e-9, l.cpuSeconds(t)-spent)/float64(len(r.took)))
			}
		})
		compareTimes(t, name+", topic creation latency", median["now"], median["before"])
		compareTimes(t, name+", CPU time per topic", cpu["now"], cpu["before"])
	})
}

// compareTimes logs both medians and fails the test if the times in now are significantly longer than the times in before.
func compareTimes(t *testing.T, what string, now, before []float64) {
	t.Helper()
	low, middle, high := interval(now, before)
	_, a, _ := spread(slices.Clone(now))
	_, b, _ := spread(slices.Clone(before))
	t.Logf("%s: %v, baseline %v; ratio %.3f (95%% CI %.3f to %.3f, %d pairs)", what,
		time.Duration(a*1e9).Round(time.Microsecond), time.Duration(b*1e9).Round(time.Microsecond), middle, low, high, len(now))
	if full && low > 1/minRatio {
		t.Errorf("%s is higher than in the baseline", what)
	}
}
