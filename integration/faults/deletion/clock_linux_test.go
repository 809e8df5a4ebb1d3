//go:build processes && (amd64 || arm64)

package deletion

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/clock/jump"
	"kvorum/internal/testkit/testtier"
)

// formatWithClocks is like format, and also returns a function that sets how far a node's wall clock is ahead.
func formatWithClocks(t *testing.T) (b *testbed, setClock func(n *cluster.Node, ahead time.Duration)) {
	b, dir := format(t, cluster.PlantedBinary(t)), t.TempDir()
	path := func(n *cluster.Node) string { return filepath.Join(dir, fmt.Sprint(n.ID)) }
	setClock = func(n *cluster.Node, ahead time.Duration) {
		if err := jump.Set(path(n), ahead); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range b.Nodes {
		setClock(n, 0)
		n.Wrap = []string{"env", "KVORUM_CLOCK=" + path(n)}
	}
	return b, setClock
}

// The records expire under the old retention while node 3 is paused, so its next retention check selects them before it can learn of the new one. All clocks
// advance together, and only after the retention was raised.
func TestPausedNodeDoesNotApplyOldRetention(t *testing.T) {
	b, setClock := formatWithClocks(t)
	b.start("-c retention.ms=3600000")
	values := b.fill(1000, time.Now())
	b.faulty.Pause()
	checkIsDue := time.After(checkInterval())
	b.Eventually("the retention is raised", func(ctx context.Context) error {
		_, err := b.Run(ctx, "kvorum topic alter-config "+topic+" --set retention.ms=-1 --timeout 3s --command-config admin.properties -b "+b.Nodes[0].Client)
		return err
	})
	for _, n := range b.Nodes {
		setClock(n, 2*time.Hour)
	}
	<-checkIsDue
	b.faulty.Resume()
	b.verify(values)
}

// Each node's clock is a month ahead in turn, so that the active controller's is wrong too. A month exceeds the default retention, but not the lifetime of
// the certificates.
func TestOneFastClockExpiresNothing(t *testing.T) {
	b, setClock := formatWithClocks(t)
	b.start("")
	values := b.fill(1000, time.Now())
	nodes := b.Nodes
	if testtier.Soaking() { // A turn takes ten minutes, so only two fit: the active controller, then the partition leader or else a follower.
		nodes = slices.Compact([]*cluster.Node{b.ActiveController(b.ctx), b.faulty, b.Nodes[0]})[:2]
	}
	for _, n := range nodes {
		setClock(n, 30*24*time.Hour)
		b.awaitRetentionCheck(n)
		setClock(n, 0)
		// The previous check is then complete. The controller also has the corrected clock, so that two clocks never appear to be wrong.
		b.awaitRetentionCheck(n)
	}
	b.verify(values)
}

func TestAJumpOfAllClocksExpiresNothing(t *testing.T) {
	b, setClock := formatWithClocks(t)
	b.start("")
	values := b.fill(1000, time.Now())
	for _, n := range b.Nodes {
		setClock(n, 30*24*time.Hour)
	}
	for range 2 {
		b.awaitRetentionCheck(b.faulty)
	}
	b.Await(b.ctx, "kvorum cluster health", "has jumped forward")
	b.verify(values)
}
