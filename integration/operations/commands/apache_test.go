//go:build processes

package commands

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// TestCommandsWithApacheKafka covers the commands for which Apache Kafka responds differently than kvorum.
func TestCommandsWithApacheKafka(t *testing.T) {
	t.Parallel()
	kit := peer.Require(t, peer.V44)
	node := cluster.FormatSingleApache(t.Context(), t, kit, kit.StartDriver(t), map[string]string{
		"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
		"share.coordinator.state.topic.num.partitions": "1", "offsets.topic.num.partitions": "1",
	})
	node.StartReady(t.Context(), t)
	run := func(line, stdin string) (string, error) {
		cmd := exec.CommandContext(t.Context(), cluster.Binary(t), append(strings.Fields(line), "-b", node.Bootstrap)...)
		cmd.Stdin = strings.NewReader(stdin)
		out, err := cmd.CombinedOutput()
		return squeeze(string(out)), err
	}
	// await repeats a command until it succeeds and prints want, because Apache Kafka applies metadata and acknowledgements asynchronously.
	await := func(t *testing.T, line, want string) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(200 * time.Millisecond) {
			if out, err := run(line, ""); err == nil && strings.Contains(out, want) {
				return
			} else if time.Now().After(deadline) {
				t.Fatalf("%s: got %v, want %q:\n%s", line, err, want, out)
			}
		}
	}
	await(t, "topic create jobs", "created")
	await(t, "topic describe jobs", "jobs 0")
	if out, err := run("topic produce jobs", "a\nb\nc\n"); err != nil {
		t.Fatalf("produce: %v\n%s", err, out)
	}

	t.Run("share group reset", func(t *testing.T) {
		await(t, "group config set workers share.auto.offset.reset=earliest", "altered")
		await(t, "group config describe workers share.auto.offset.reset", "earliest DYNAMIC_GROUP_CONFIG")
		await(t, "topic consume jobs -g workers --share -n 3 --for 1m -f %v", "abc")
		await(t, "group list", "Empty share share 0 0 jobs")
		// Without --topic, the command must find the group's start offsets, which OffsetFetch does not return.
		await(t, "group reset-offsets workers --to-offset 1 --execute", "jobs 0 ")
		await(t, "group reset-offsets workers --shift-by 1 --execute", "jobs 0 1 2")
		await(t, "topic consume jobs -g workers --share -n 1 --for 1m -f [%v]", "[c]")
	})
	t.Run("consume dry run", func(t *testing.T) {
		await(t, "group seek billing --topics jobs --to 2", "jobs 0")
		await(t, "topic consume jobs -g billing --dry-run -n 1 -f [%v]", "[c]")
	})
	t.Run("deleted topics", func(t *testing.T) {
		if out, err := run("topic delete jobs --purge", ""); err != nil {
			t.Errorf("delete --purge: %v\n%s", err, out)
		}
		for _, line := range []string{"topic purge jobs", "topic restore jobs", "topic deleted"} {
			if out, err := run(line, ""); err == nil || !strings.Contains(out, "only kvorum brokers retain them") {
				t.Errorf("%s: got %v, want an explanation:\n%s", line, err, out)
			}
		}
	})
}
