//go:build processes

package upgrade

import (
	"context"
	"errors"
	"os/exec"
	"strings"
	"testing"
	"time"

	"kvorum/admin"
	"kvorum/admin/metadata"
	"kvorum/admin/quorum"
	"kvorum/integration/kit/broker"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/internal/kafka"
)

// waitTimeout limits each wait for an operation that is normally quick.
const waitTimeout = 2 * time.Minute

// TestRollingUpgradeUnderLoad formats and starts three controllers with the last release's binary and upgrades them one at a time under load. The
// first controller is also downgraded and upgraded again. The voter set must then be changeable without any further step.
func TestRollingUpgradeUnderLoad(t *testing.T) {
	before, commit := previous(t)
	after := cluster.Binary(t)
	// Disable no-op records, so that the logs have a fixed end to compare. The long session keeps a stalled machine from fencing a broker.
	q := cluster.StartKvorum(t.Context(), t, cluster.Options{Size: 3, Binary: before, Properties: map[string]string{
		"metadata.max.idle.interval.ms": "0", "broker.session.timeout.ms": "60000",
	}})
	startBrokers(t, q)
	tr := startTraffic(t, q.Addresses)
	tr.awaitAcksAfter(t, time.Now())
	roll := func(c cluster.Controller, to string) {
		n := c.(*cluster.Node)
		acked, start := tr.acked.Load(), time.Now()
		n.Stop(t)
		n.Binary = to
		cluster.StartReady(t.Context(), t, n)
		tr.awaitAcksAfter(t, time.Now())
		t.Logf("%s restarted in %v, with %d operations acknowledged in that time", n, time.Since(start).Round(time.Millisecond), tr.acked.Load()-acked)
	}
	t.Logf("upgrading from %s", commit)
	roll(q.Controllers[0], after)
	roll(q.Controllers[0], before)
	for _, c := range q.Controllers {
		roll(c, after)
	}
	awaitChanged(t, q, false)
	awaitHistoryID(t, q)
	q.Join(t.Context(), t, 4)
	kvorum(t, after, "quorum", "add", "4", "--bootstrap-controller", strings.Join(q.Addresses, ","))
	awaitChanged(t, q, true)
	tr.awaitAcksAfter(t, time.Now())
	tr.finish()
	end := waitEqualEnds(t, q)
	for _, c := range q.Controllers {
		c.Stop(t)
	}
	created, deleted, _ := tr.topics.Counts()
	t.Logf("%d topics created, %d deleted; all logs end at offset %d", created, deleted, end)
	compare(t, q, tr, end)
}

// awaitHistoryID waits until the quorum has stored a history ID.
func awaitHistoryID(t *testing.T, q *cluster.Quorum) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	cluster.Eventually(ctx, t, "the upgraded quorum has a history ID", func(ctx context.Context) error {
		out, err := exec.CommandContext(ctx, cluster.Binary(t), "metadata", "at", "now", "/configs", "--bootstrap-controller",
			strings.Join(q.Addresses, ",")).CombinedOutput()
		if err != nil || !strings.Contains(string(out), "since_offset") {
			return errors.Join(err, errors.New(string(out)))
		}
		return nil
	})
}

// awaitChanged waits until the Changed field of the quorum status equals want.
func awaitChanged(t *testing.T, q *cluster.Quorum, want bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	for ; ; time.Sleep(50 * time.Millisecond) {
		status, err := quorum.Describe(ctx, admin.Access{Brokers: q.Addresses, Timeout: 5 * time.Second})
		if err == nil && status.Changed != nil && *status.Changed == want {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("timed out waiting for quorum status with Changed=%t: got %+v, %v", want, status, err)
		}
	}
}

// kvorum runs a command that must succeed.
func kvorum(t *testing.T, binary string, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), binary, args...).CombinedOutput(); err != nil {
		t.Fatalf("kvorum %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// startBrokers starts three brokers that register, heartbeat and fetch.
func startBrokers(t *testing.T, q *cluster.Quorum) {
	t.Helper()
	var all []*broker.Broker
	for id := int32(11); id <= 13; id++ {
		b, err := broker.Start(t.Context(), broker.Config{ID: id, ClusterID: q.ClusterID, Controllers: q.Addresses, Address: loopback.Address(t)})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(b.Close)
		all = append(all, b)
	}
	for _, b := range all {
		select {
		case <-b.Unfenced():
		case <-time.After(waitTimeout):
			t.Fatalf("a broker was not unfenced within %v: %v", waitTimeout, b.Err())
		}
	}
}

// waitEqualEnds waits until the active controller reports that every voter's log ends at the high watermark, and returns that offset.
func waitEqualEnds(t *testing.T, q *cluster.Quorum) kafka.Offset {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	for ; ; time.Sleep(50 * time.Millisecond) {
		status, err := quorum.Describe(ctx, admin.Access{Brokers: q.Addresses, Timeout: 5 * time.Second})
		equal := err == nil && len(status.Voters) == len(q.Controllers)
		for i := 0; equal && i < len(status.Voters); i++ {
			equal = status.Voters[i].LogEndOffset == status.HighWatermark
		}
		if equal {
			return status.HighWatermark
		}
		if ctx.Err() != nil {
			t.Fatalf("the log end offsets still differ after %v: %+v, %v", waitTimeout, status, err)
		}
	}
}

// compare folds each controller's on-disk log up to end. Each state must contain all acknowledged changes, and all states must be equal.
func compare(t *testing.T, q *cluster.Quorum, tr *traffic, end kafka.Offset) {
	t.Helper()
	var first string
	for i, c := range q.Controllers {
		n := c.(*cluster.Node)
		m, err := metadata.Open(n.DataDir())
		if err != nil {
			t.Fatal(err)
		}
		state, err := m.StateAt(end - 1)
		if err != nil {
			t.Fatal(err)
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
		if state.OpenTransaction != kafka.NoOffset || len(state.Damaged) > 0 {
			t.Errorf("%s: open transaction at %d, corrupt checkpoints %v", n, state.OpenTransaction, state.Damaged)
		}
		for _, v := range tr.check(state.Image) {
			t.Errorf("%s: %s", n, v)
		}
		for id := kafka.BrokerID(11); id <= 13; id++ {
			if b := state.Image.Broker(id); b == nil || b.Fenced {
				t.Errorf("%s: broker %d is missing or fenced: %+v", n, id, b)
			}
		}
		var tree strings.Builder
		if err := state.Tree().WriteTree(&tree, 0); err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			first = tree.String()
		} else if tree.String() != first {
			t.Errorf("%s and %s have different states at offset %d", q.Controllers[0], n, end-1)
		}
	}
}
