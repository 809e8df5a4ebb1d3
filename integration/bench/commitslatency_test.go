//go:build processes

package bench

import (
	"fmt"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// TestCommitsLatency compares the produce latency at fixed rates with the baseline, on one node and on six. It fails on a statistically
// significant increase.
func TestCommitsLatency(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH", "KVORUM_BENCH_COMMIT")
	onOneAndSix(t, func(t *testing.T, name string, nodes map[string]target) {
		for _, l := range nodes {
			createOn(t, l.bootstrap, "steady", 6, int16(l.replicas))
		}
		for _, rate := range []int{1000, 5000} {
			median, highest := map[string][]float64{}, map[string][]float64{}
			alternate(sizes.pairs, "now", "before", func(_ int, which string) {
				all := steady(t, nodes[which].bootstrap, "steady", rate, sizes.pairRound)
				median[which] = append(median[which], quantile(all, 0.5).Seconds())
				highest[which] = append(highest[which], quantile(all, 0.99).Seconds())
			})
			compareTimes(t, fmt.Sprintf("%s, produce latency at %d records/s, p50", name, rate), median["now"], median["before"])
			compareTimes(t, fmt.Sprintf("%s, produce latency at %d records/s, p99", name, rate), highest["now"], highest["before"])
		}
	})
}

// TestCommitsControllers compares the topic creation rate of three controllers with the baseline, with 1 and with 64 requests in flight.
func TestCommitsControllers(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH", "KVORUM_BENCH_COMMIT")
	binaries, quorums := map[string]string{"before": baselineBinary(t), "now": cluster.Binary(t)}, map[string]*cluster.Quorum{}
	for which, binary := range binaries {
		q := kvorum.format(t, cluster.Options{Size: 3, Binary: binary})
		q.Start(t.Context(), t)
		brokers(t, q)
		quorums[which] = q
	}
	for _, inFlight := range []int{1, 64} {
		took := map[string][]float64{}
		alternate(sizes.pairs+1, "now", "before", func(pair int, which string) {
			r := createTopics(t, quorums[which].Addresses, 3, inFlight, sizes.pairRound, 1<<30)
			if pair > 0 { // the first pair is a warm-up
				took[which] = append(took[which], 1/r.rate())
			}
		})
		compareTimes(t, fmt.Sprintf("three controllers, %d in flight, time per topic", inFlight), took["now"], took["before"])
	}
}
