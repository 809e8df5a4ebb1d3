//go:build processes && linux

package failover

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testseeds"
	"kvorum/internal/testkit/testtier"
)

// failoverLimit is how long a round waits for the load to resume. It exceeds 1.5 times replica.lag.time.max.ms, the longest that an ISR takes to shrink.
func failoverLimit(t *testing.T) time.Duration { return envDuration(t, "KVORUM_LIMIT", 50*time.Second) }

// TestBenchFailover prints a table of the outage that each fault causes, for each implementation and topology.
func TestBenchFailover(t *testing.T) {
	testtier.Manual(t, "KVORUM_BENCH")
	rounds, testbeds := cluster.EnvInt(t, "KVORUM_ROUNDS", 20), newPool(t, 1)
	for _, implementation := range envList(t, "KVORUM_BROKER", kvorum, apache) {
		for _, topology := range selectedTopologies(t) {
			results := newTable(implementation+", "+topology, selectedFaults(t, topology), produceKind, commitKind, transactionKind)
			if implementation == apache {
				benchApache(testbeds, topology, rounds, results)
			} else {
				benchKvorum(testbeds, topology, rounds, results)
			}
			testbeds.wait()
			results.print()
		}
	}
}

// benchKvorum starts a new cluster for each round, because kvorum raises its timeouts for a broker that fails repeatedly.
func benchKvorum(testbeds *pool, topology string, rounds int, results *table) {
	for round := range rounds {
		for _, f := range results.rows {
			testbeds.run(fmt.Sprintf("%s/%s/%s/%d", kvorum, topology, f.name, round+1), func(t *testing.T) {
				b := startTestbed(t, kvorum, topology)
				o := b.benchRound(f, round, results)
				b.keepLogs = slices.Max(slices.Collect(maps.Values(o.outages))) > f.goal
			})
		}
	}
}

// benchApache runs all rounds of a fault on one cluster.
func benchApache(testbeds *pool, topology string, rounds int, results *table) {
	for _, f := range results.rows {
		testbeds.run(fmt.Sprintf("%s/%s/%s", apache, topology, f.name), func(t *testing.T) {
			b := startTestbed(t, apache, topology)
			b.keepLogs = true
			for round := range rounds {
				if round > 0 {
					b.restoreApache()
				}
				b.benchRound(f, round, results)
			}
		})
	}
}

func (b *testbed) benchRound(f fault, round int, results *table) outcome {
	time.Sleep(testseeds.Duration(500 * time.Millisecond)) // Vary the phase of the nodes' timers.
	o := b.measure(f, round, b.load.probes, failoverLimit(b.t))
	results.add(f, round, o)
	return o
}
