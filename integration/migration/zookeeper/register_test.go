//go:build processes

package zookeeper

import (
	"bytes"
	"context"
	"encoding/json"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testterminal"
	"kvorum/internal/testkit/testtier"
	"kvorum/migration/progress"
	"kvorum/migration/zk"
	"kvorum/migration/znode"
)

// TestBrokersRegister restarts Kafka 3.9.2 brokers with the migration configs, one at a time. Each broker must register with kvorum's controllers in
// ZooKeeper mode and keep serving, and the metadata must be copied only after the last broker registers. After that, the controllers handle topic
// creation through any broker.
func TestBrokersRegister(t *testing.T) {
	testtier.Soak(t) // TestMigrate registers brokers and checks the commands for every change.
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	c := Start(ctx, t, 3)
	adm := kadm.NewClient(c.Client(t))
	createTopic(ctx, t, adm, "before")
	q := c.Controllers(ctx, t, 3, nil)
	for i := range c.Brokers {
		if c.copied(ctx, t) {
			t.Fatalf("the metadata was copied before broker %d registered", i+1)
		}
		c.Migrate(ctx, t, q, i)
	}
	waitUntil(t, "the metadata copy", func() bool { return c.copied(ctx, t) })
	createTopic(ctx, t, adm, "after")
	active := q.Controllers[q.Active(ctx, t)].(*cluster.Node) // the active controller has the complete log
	for _, controller := range q.Controllers {
		controller.Stop(t)
	}
	got := migrationEvents(ctx, t, active)
	want := []string{
		"state 2", "controllers ready", "broker 1", "broker 2", "broker 3", "begin ZK Migration", "topic before", "state 1", "end", "topic after",
	}
	if !slices.Equal(got, want) {
		t.Errorf("the metadata log has the events\n%q\nwant\n%q", got, want)
	}
}

// checkStatusOutput checks the output of `kvorum migrate status`, and that finalize is rejected while brokers are in ZooKeeper mode.
func checkStatusOutput(ctx context.Context, t testing.TB, q *cluster.Quorum) {
	t.Helper()
	migrate := func(args ...string) (string, error) {
		args = append([]string{"migrate"}, append(args, "--bootstrap-controller", strings.Join(q.Addresses, ","))...)
		out, err := exec.CommandContext(ctx, q.Controllers[0].(*cluster.Node).Binary, args...).CombinedOutput()
		return string(out), err
	}
	var p progress.Progress
	for p.State != "DUAL_WRITE" || p.Lag > 0 || len(p.Told) < 3 {
		out, err := migrate("status", "-o", "json") // fails while no controller is active
		if p = (progress.Progress{}); err == nil {
			err = json.Unmarshal([]byte(out), &p)
		}
		if ctx.Err() != nil {
			t.Fatalf("timed out waiting for dual write: %v: %s", err, out)
		}
	}
	if !p.Active || p.Log != "migration" || !slices.Equal(p.ZooKeeperMode, []kafka.BrokerID{1, 2, 3}) || len(p.KRaftMode) > 0 ||
		p.Written != p.Offset || p.ControllerEpoch == 0 {
		t.Errorf("unexpected status in dual write: %+v", p)
	}
	if out, err := migrate("status"); err != nil || !strings.Contains(out, "operator: restart brokers 1,2,3 in KRaft mode") ||
		!strings.Contains(out, "SYNCED OFFSET") {
		t.Errorf("unexpected status output: %v: %s", err, out)
	}
	if out, err := migrate("finalize"); err != nil || !strings.Contains(out, "No changes made") {
		t.Errorf("finalize dry run: %v: %s", err, out)
	}
	if out, err := migrate("finalize", "--dry-run"); err == nil || !strings.Contains(out, "finalize would be rejected: restart brokers 1,2,3") {
		t.Errorf("finalize --dry-run with brokers in ZooKeeper mode: %v: %s", err, out)
	}
	for _, verb := range []string{"finalize", "rollback"} {
		testterminal.Decline(ctx, t, "Continue with "+verb+" for the migration of cluster "+p.ClusterID, cluster.Binary(t),
			"migrate", verb, "--execute", "--bootstrap-controller", strings.Join(q.Addresses, ","))
	}
	if out, err := migrate("resume", "--dry-run", "-o", "json"); err != nil || !strings.Contains(out, `"dry_run": true`) {
		t.Errorf("resume --dry-run -o json: %v: %s", err, out)
	}
	if out, err := migrate("finalize", "--execute"); err == nil || !strings.Contains(out, "restart brokers 1,2,3 in KRaft mode first") {
		t.Errorf("finalize with brokers in ZooKeeper mode: %v: %s", err, out)
	}
}

// copied reports whether /migration records the offset of a completed metadata copy.
func (c *Cluster) copied(ctx context.Context, t testing.TB) bool {
	t.Helper()
	client, err := zk.Open(ctx, zk.Config{Connect: c.Connect})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	tree, err := client.ReadClusterState(ctx)
	if err != nil {
		t.Fatal(err)
	}
	s := znode.Decode(tree)
	return s.Migration != nil && s.Migration.Value.Copied()
}

// migrationEvents returns the migration events in a stopped controller's metadata log. It omits aborted transactions, and merges events that were
// repeated because a response was late.
func migrationEvents(ctx context.Context, t testing.TB, n *cluster.Node) (out []string) {
	t.Helper()
	text, err := exec.CommandContext(ctx, n.Binary, "metadata", "dump", n.DataDir(), "-o", "json").Output()
	if err != nil {
		t.Fatal(err)
	}
	ready := 0
	for line := range bytes.Lines(text) {
		var r struct {
			Type string
			Data struct {
				Name                                  string
				BrokerID                              int
				IsMigratingZkBroker, ZkMigrationReady bool
				ZkMigrationState                      int
			}
		}
		if err := json.Unmarshal(line, &r); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		switch d := r.Data; r.Type {
		case "ZK_MIGRATION_STATE_RECORD":
			out = append(out, "state "+string(rune('0'+d.ZkMigrationState)))
		case "REGISTER_CONTROLLER_RECORD":
			if ready++; !d.ZkMigrationReady {
				out = append(out, "a controller is not ready")
			} else if ready == 3 {
				out = append(out, "controllers ready")
			}
		case "REGISTER_BROKER_RECORD":
			name := "broker " + string(rune('0'+d.BrokerID))
			if !d.IsMigratingZkBroker {
				name += " in KRaft mode"
			}
			out = append(out, name)
		case "BEGIN_TRANSACTION_RECORD":
			if d.Name != "Bootstrap records" {
				out = append(out, "begin "+d.Name)
			}
		case "ABORT_TRANSACTION_RECORD":
			for len(out) > 0 && !strings.HasPrefix(out[len(out)-1], "begin ") {
				out = out[:len(out)-1]
			}
			out = out[:max(0, len(out)-1)]
		case "END_TRANSACTION_RECORD":
			if ready > 0 {
				out = append(out, "end")
			}
		case "TOPIC_RECORD":
			out = append(out, "topic "+d.Name)
		}
	}
	return slices.Compact(out)
}
