package bench

import (
	"fmt"
	"testing"
	"time"

	"kvorum/internal/testkit/testtier"
)

// TestNodeRequests measures the cost of small requests on one node, with a few busy connections and with many slow ones.
func TestNodeRequests(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH")
	both, w := startNodesWith(t, nil), nodeWarmup
	for _, load := range sizes.requests {
		rounds := compare(t, fmt.Sprintf("%d connections", 2*load.pairs), both, w, func(c testNode) (cost, float64) {
			load.topic = name()
			result := load.run(t, c.target(), sizes.requestRound)
			removeOn(t, c.node.Bootstrap, load.topic)
			awaitIdleNodes(t, c.processes())
			return result, result.perRequest * 1e6
		})
		for _, c := range both {
			load.note(t, c.side, rounds[c.side])
		}
		w = nextWarmup
	}
}

func (s smallWorkload) note(t *testing.T, of side, measuredRounds []cost) {
	t.Helper()
	var per, cores, rate []float64
	var took []time.Duration
	for _, c := range measuredRounds {
		per, cores, rate = append(per, c.perRequest*1e6), append(cores, c.cores), append(rate, c.rate)
		took = append(took, c.took...)
	}
	name := fmt.Sprintf("%d connections, %d requests/s", 2*s.pairs, 2*s.pairs*s.rate)
	lowest, median, highest := spread(per)
	note(t, of, name+": CPU time per request", median,
		fmt.Sprintf("%.0f µs (%.0f-%.0f)", median, lowest, highest))

	lowest, median, highest = spread(cores)
	note(t, of, name+": CPU usage", median,
		fmt.Sprintf("%.2f cores (%.2f-%.2f)", median, lowest, highest))

	_, median, _ = spread(rate)
	note(t, of, name+": achieved rate", 0, fmt.Sprintf("%.0f/s", median))
	noteLatency(t, of, name+": produce latency", took)
}
