package bench

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
)

// TestNodeManyTopics measures a node of kvorum with 20,000 topics (KVORUM_BENCH=1): what people wait for, and what
// it takes when nothing happens.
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
	began := time.Now()
	health := exec.CommandContext(t.Context(), cluster.Binary(t), "cluster", "health", "-b", node.Bootstrap)
	if out, err := health.CombinedOutput(); !strings.Contains(string(out), " partitions") { // healthy or not
		t.Fatalf("%v: %s", err, out)
	}
	many := fmt.Sprintf("%d topics", batches*batch)
	noteDuration(t, kvorum, many+": cluster health", "1 s", time.Since(began))
	noteIdle(t, kvorum, "a node with "+many+", idle", idleCores(t, node)...)
	node.Stop(t)
	noteDuration(t, kvorum, many+": restart to the first record", "1 s", startToFirst(t, node))
}

// createOverOne creates topics over one connection for a while, and returns how many a second.
func createOverOne(t *testing.T, bootstrap string, outstanding int, length time.Duration) float64 {
	t.Helper()
	admin := adminOf(t, bootstrap)
	defer admin.Close()
	var topics atomic.Int64
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	began := time.Now()
	var work sync.WaitGroup
	for range outstanding {
		work.Go(func() {
			for ; ctx.Err() == nil && time.Since(began) < length; topics.Add(1) {
				if _, err := admin.CreateTopic(ctx, 1, 1, nil, name()); err != nil {
					cancel(err)
				}
			}
		})
	}
	work.Wait()
	if err := context.Cause(ctx); err != nil {
		t.Fatal(err)
	}
	return float64(topics.Load()) / time.Since(began).Seconds()
}
