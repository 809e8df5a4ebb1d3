//go:build processes

package cluster_test

import (
	"bytes"
	"context"
	"os"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
)

// TestKvorumQuorumFailsOver starts quorums of one and three kvorum controllers, and kills and restarts the active controller. It also checks that the
// active controller transfers leadership on a clean shutdown. It does not need Java.
func TestKvorumQuorumFailsOver(t *testing.T) {
	for _, size := range []int{1, 3} {
		ctx := context.Background()
		start := time.Now()
		q := cluster.StartKvorum(ctx, t, cluster.Options{Size: size, ReleaseVersion: "4.3-IV0"})
		active := q.Active(ctx, t)
		t.Logf("%d controllers: active after %v", size, time.Since(start).Round(time.Millisecond))
		start = time.Now()
		q.Controllers[active].Kill()
		if size > 1 {
			q.Active(ctx, t)
			t.Logf("new active controller after %v", time.Since(start).Round(time.Millisecond))
		}
		q.Controllers[active].Start(t)
		q.Controllers[active].WaitReady(ctx, t)
		q.Active(ctx, t)
		if size > 1 {
			checkLeadershipTransfer(ctx, t, q)
		}
		for _, c := range q.Controllers {
			if c.Running() {
				c.Stop(t)
			}
		}
	}
}

// checkLeadershipTransfer stops the active controller and checks that it logs a leadership transfer before it exits. On a busy machine, leadership
// may have just moved or the transfer may time out, so the check is retried with the next active controller.
func checkLeadershipTransfer(ctx context.Context, t *testing.T, q *cluster.Quorum) {
	t.Helper()
	for range 10 {
		c := q.Controllers[q.Active(ctx, t)].(*cluster.Node)
		c.Stop(t)
		logged, err := os.ReadFile(c.Process().Log())
		if err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(logged, []byte("another controller leads")) {
			return
		}
		c.Start(t)
		c.WaitReady(ctx, t)
	}
	t.Error("stopped the active controller ten times, and it never transferred leadership")
}
