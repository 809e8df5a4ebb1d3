//go:build processes

package replication

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
)

// maintenance is the JSON output of `kvorum cluster maintenance`.
type maintenance struct {
	Replicas  int        `json:"replicas"`
	Leads     int        `json:"leads"`
	Preferred int        `json:"preferred"`
	Alone     []string   `json:"alone"`
	Reordered []struct{} `json:"reordered"`
}

// TestMaintenance uses the command line to move leadership away from one of three brokers, restarts the broker, and gives it its share of leaders
// back.
func TestMaintenance(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	// These configs prevent automatic leader changes, and delay each response until all brokers have the change.
	d := startCluster(ctx, t, 1, map[string]string{"broker.session.timeout.ms": longSession, "kvorum.metadata.propagation.max.wait.ms": "10000"}, 3, nil)
	brokers, seeds, admin := d.Brokers, d.Bootstrap(), d.Admin()
	const topic, partitions = "t", 12
	cluster.CreateTopic(ctx, t, admin, partitions, 3, nil, topic)
	awaitISRBy(ctx, t, seeds[1], topic, 3)
	// Always use the same broker, so that the results are consistent over time.
	run := func(wantCode int, words ...string) (m maintenance) {
		t.Helper()
		words = append([]string{"cluster", "maintenance"}, words...)
		words = append(words, "-b", seeds[1], "-o", "json")
		cmd := exec.CommandContext(ctx, cluster.Binary(t), words...)
		out, err := cmd.Output()
		var exit *exec.ExitError
		output := ""
		if errors.As(err, &exit) {
			output = string(exit.Stderr)
		}
		if cmd.ProcessState == nil || cmd.ProcessState.ExitCode() != wantCode {
			t.Fatalf("%v: %v, want exit status %d: %s%s", words, err, wantCode, out, output)
		}
		if wantCode != 1 {
			if err := json.Unmarshal(out, &m); err != nil {
				t.Fatalf("%v: %v: %s", words, err, out)
			}
		} else if !strings.Contains(output, "broker 77 not found") {
			t.Errorf("%v: %s", words, output)
		}
		return m
	}
	const id = "101"
	run(1, "start", "--broker", "77")
	run(2, "status", "--broker", id)
	before := run(0, "start", "--broker", id, "--dry-run")
	if before.Replicas != partitions || before.Leads != 4 || before.Preferred != 4 || len(before.Reordered) == 0 {
		t.Errorf("dry run: %+v", before)
	}
	if again := run(0, "start", "--broker", id, "--dry-run"); again.Leads != before.Leads || len(again.Reordered) != len(before.Reordered) {
		t.Errorf("the dry run changed %+v to %+v", before, again)
	}
	if after := run(0, "start", "--broker", id); after.Leads != 0 || after.Preferred != 0 || len(after.Reordered) != len(before.Reordered) {
		t.Errorf("after maintenance start: %+v", after)
	}
	brokers[0].Stop(t)
	cluster.StartReady(ctx, t, brokers[0])
	awaitISRBy(ctx, t, seeds[1], topic, 3)
	if m := run(0, "status", "--broker", id); m.Leads != 0 {
		t.Errorf("the broker leads partitions after its restart: %+v", m)
	}
	if m := run(0, "stop", "--broker", id); m.Preferred != 4 {
		t.Errorf("after maintenance stop: %+v", m)
	}
	if m := run(2, "status", "--broker", id); m.Leads != 4 {
		t.Errorf("status after maintenance stop: %+v", m)
	}
	cluster.CreateTopic(ctx, t, admin, 3, 1, nil, "single")
	awaitISRBy(ctx, t, seeds[1], "single", 1)
	if m := run(2, "start", "--broker", id); len(m.Alone) != 1 || m.Leads != 1 ||
		!slices.ContainsFunc(m.Alone, func(p string) bool { return strings.HasPrefix(p, "single-") }) {
		t.Errorf("with a single-replica partition: %+v", m)
	}
}

// awaitISRBy is like cluster.AwaitISR, but uses the metadata of one specific broker.
func awaitISRBy(ctx context.Context, t *testing.T, address, topic string, size int) {
	t.Helper()
	cluster.Eventually(ctx, t, fmt.Sprintf("%s to report an ISR of %d for %s", address, size, topic), func(ctx context.Context) error {
		partitions, err := cluster.PartitionsAt(ctx, address, topic)
		for _, p := range partitions {
			if len(p.ISR) != size || p.Leader < 0 {
				return fmt.Errorf("partition %d: leader %d, ISR %v of %v", p.Partition, p.Leader, p.ISR, p.Replicas)
			}
		}
		return err
	})
}
