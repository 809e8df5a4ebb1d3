//go:build processes

package bench

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
)

// idleCores returns the CPU usage of each node, in cores, without client load.
func idleCores(t *testing.T, nodes ...running) []float64 {
	t.Helper()
	time.Sleep(sizes.idle) // let background work from startup or earlier load finish
	cores := make([]float64, len(nodes))
	for i, n := range nodes {
		cores[i] = cpuSeconds(t, n)
	}
	time.Sleep(sizes.idleInterval)
	for i, n := range nodes {
		cores[i] = (cpuSeconds(t, n) - cores[i]) / sizes.idleInterval.Seconds()
	}
	return cores
}

// noteIdle records the CPU usage of the busiest of the idle nodes.
func noteIdle(t *testing.T, s side, name string, cores ...float64) {
	t.Helper()
	busiest := slices.Max(cores)
	note(t, s, name, busiest, fmt.Sprintf("%.2f %% of a core", 100*busiest))
}

// startToFirst starts the node and returns the time until it acknowledges the first record.
func startToFirst(t *testing.T, node *cluster.Single) time.Duration {
	t.Helper()
	started := time.Now()
	node.Start(t)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	if err := produceFirst(ctx, node.Bootstrap); err != nil {
		t.Fatal(err)
	}
	return time.Since(started)
}

// noteRSS records the total RSS of the nodes.
func noteRSS(t *testing.T, s side, name string, nodes ...running) {
	t.Helper()
	noteMiB(t, s, name, residentBytes(nodes))
}

func residentBytes(nodes []running) (sum float64) {
	for _, n := range nodes {
		sum += float64(n.Process().ResidentBytes())
	}
	return sum
}

func noteMiB(t *testing.T, s side, name string, bytes float64) {
	t.Helper()
	note(t, s, name, bytes, fmt.Sprintf("%.0f MiB", bytes/(1<<20)))
}
