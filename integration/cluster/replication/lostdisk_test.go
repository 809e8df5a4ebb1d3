//go:build processes

package replication

import (
	"context"
	"os"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
)

// TestLostDiskIsReplicatedAgain replaces a broker's disk under load with an empty one that is formatted for the same broker ID. The broker must be
// removed from every ISR and replicate all records from the other brokers, although the metadata still refers to the lost log directories.
func TestLostDiskIsReplicatedAgain(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	l := startLoad(ctx, t, 1)
	l.producer.more(ctx, 300)
	b := l.Brokers[0]
	b.Kill()
	if err := os.RemoveAll(b.DataDir()); err != nil {
		t.Fatal(err)
	}
	b.Format(ctx, t, l.Quorum.ClusterID)
	cluster.StartReady(ctx, t, b)
	cluster.AwaitISR(ctx, t, l.Admin(), loadTopic, 3)
	l.producer.more(ctx, 300)
	l.finish(ctx, t)
}
