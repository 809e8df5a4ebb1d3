package bench

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
)

// TestNodeManyTopics measures the health check, the idle CPU usage and the restart of a kvorum node with 20,000 topics.
func TestNodeManyTopics(t *testing.T) {
	batches, batch := 2, 100
	if full {
		batches, batch = 20, 1000
	}
	node := cluster.FormatSingleKvorum(t.Context(), t, nil)
	node.StartReady(t.Context(), t)
	admin := adminOf(t, node.Bootstrap)
	defer admin.Close()
	for range batches {
		names := make([]string, batch)
		for i := range names {
			names[i] = name()
		}
		if _, err := admin.CreateTopics(t.Context(), 1, 1, nil, names...); err != nil {
			t.Fatal(err)
		}
	}
	started := time.Now()
	health := exec.CommandContext(t.Context(), cluster.Binary(t), "cluster", "health", "-b", node.Bootstrap)
	if out, err := health.CombinedOutput(); !strings.Contains(string(out), " partitions") { // printed whether or not the cluster is healthy
		t.Fatalf("%v: %s", err, out)
	}
	many := fmt.Sprintf("%d topics", batches*batch)
	noteDuration(t, kvorum, many+": `kvorum cluster health`", time.Since(started))
	noteIdle(t, kvorum, "a node with "+many, idleCores(t, node)...)
	node.Stop(t)
	noteDuration(t, kvorum, many+": restart to the first acknowledged record", startToFirst(t, node))
}
