package bench

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// TestNodeStart measures the time from the start of a formatted node's process to the first acknowledged record of a new topic, and then the RSS
// and CPU usage of the idle node.
func TestNodeStart(t *testing.T) {
	sides := comparedSides()
	took, nodes := map[side][]time.Duration{}, make([]running, len(sides))
	for round := range sizes.starts {
		for i, s := range sides {
			node := formatNode(t, s)
			awaitIdleMachine(t)
			took[s], nodes[i] = append(took[s], startToFirst(t, node)), node
			if round < sizes.starts-1 {
				node.Kill()
			}
		}
	}
	for i, cores := range idleCores(t, nodes...) {
		noteSpread(t, sides[i], "Cold start: process start to the first acknowledged record", took[sides[i]])
		noteRSS(t, sides[i], "RSS after startup, idle", nodes[i])
		noteIdle(t, sides[i], "Idle CPU usage after startup", cores)
	}
}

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

// TestNodePartitions measures the creation of a topic with many partitions on a node that has just started, and the RSS with idle partitions.
func TestNodePartitions(t *testing.T) {
	n := sizes.nodePartitions
	benchNode(t, func(t *testing.T, s side, node *cluster.Single) {
		node.StartReady(t.Context(), t)
		started := time.Now()
		createOn(t, node.Bootstrap, "many", int32(n), 1)
		noteDuration(t, s, fmt.Sprintf("Cold start: creation of a topic with %d partitions", n), time.Since(started))
		writeEach(t, node.Bootstrap, "many", n)
		noteDuration(t, s, fmt.Sprintf("Cold start: creation until all %d partitions have acknowledged a record", n), time.Since(started))
		createOn(t, node.Bootstrap, "more", int32(n), 1)
		writeEach(t, node.Bootstrap, "more", n)
		time.Sleep(sizes.idle)
		noteRSS(t, s, fmt.Sprintf("RSS with %d idle partitions of one record each", 2*n), node)
	})
}

// TestNodeRestart measures the restart of a node with data in many partitions, after a clean shutdown and after SIGKILL.
func TestNodeRestart(t *testing.T) {
	n, total := sizes.restartPartitions, sizes.restartBytes
	benchNode(t, func(t *testing.T, s side, node *cluster.Single) {
		node.StartReady(t.Context(), t)
		createOn(t, node.Bootstrap, "many", int32(n), 1)
		produceBytes(t, node.Bootstrap, "many", 1024, total, kgo.RecordPartitioner(kgo.UniformBytesPartitioner(64<<10, false, false, nil)))
		syncDisks()
		// kvorum opens a log on first use, so a restart counts as complete only when every partition has acknowledged a record.
		restart := func(after string) {
			started := time.Now()
			startToFirst(t, node)
			writeEach(t, node.Bootstrap, "many", n)
			noteDuration(t, s, fmt.Sprintf("Cold start: restart with %.1f GB after %s, until all %d partitions have acknowledged a record",
				float64(total)/1e9, after, n), time.Since(started))
		}
		node.Stop(t)
		restart("a clean shutdown")
		node.Kill()
		restart("SIGKILL")
	})
}
