//go:build processes

package bench

import (
	"testing"

	"kvorum/internal/testkit/testtier"
)

// TestCommitsSecured compares the throughput of the README's cluster with the baseline, which must know kvorum.topic.restore.window.ms.
func TestCommitsSecured(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH", "KVORUM_BENCH_COMMIT")
	clusters := map[string]dataSide{"before": formatSecuredWith(t, baselineBinary(t)).started(t), "now": formatSecured(t, kvorum).started(t)}
	for _, w := range throughputWorkloads {
		t.Run(w.test, func(t *testing.T) {
			rounds := map[string][]throughputRound{}
			alternate(sizes.pairs+1, "now", "before", func(pair int, which string) {
				if r, _ := w.produceRound(t, clusters[which], false); pair > 0 { // The first pair is a warm-up.
					rounds[which] = append(rounds[which], r)
				}
			})
			rate, cpu := func(r throughputRound) float64 { return r.rate }, func(r throughputRound) float64 { return r.brokerCPU }
			compareRates(t, w.row, column(rounds["now"], rate), column(rounds["before"], rate))
			low, middle, high := interval(column(rounds["now"], cpu), column(rounds["before"], cpu))
			t.Logf("%s, CPU time: ratio %.3f (95%% CI %.3f to %.3f)", w.row, middle, low, high)
		})
	}
}
