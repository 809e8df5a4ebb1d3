//go:build processes

package replication

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// TestReassignmentOnApacheKafka reassigns a partition of an Apache Kafka cluster with `kvorum partitions`. A heavily throttled reassignment must appear in the
// status and be cancelable. A faster one must complete and leave no throttle behind.
func TestReassignmentOnApacheKafka(t *testing.T) {
	kit := peer.Require(t, peer.V43)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	driver := kit.StartDriver(t)
	brokers := cluster.StartApache(ctx, t, kit, driver, cluster.Options{Size: 1}).Brokers(ctx, t, driver, nil, kit, kit)
	client := newClient(t, kgo.SeedBrokers(brokers[0].Listener), kgo.ProducerBatchCompression(kgo.NoCompression()))
	fill(ctx, t, client, kadm.NewClient(client), "t", 11)
	run := func(code int, command string, words ...string) (wrong error) {
		t.Helper()
		cmd := exec.CommandContext(ctx, cluster.Binary(t),
			append([]string{"partitions"}, strings.Fields(command+" -b "+brokers[0].Listener)...)...)
		output, err := cmd.CombinedOutput()
		if err != nil && !errors.As(err, new(*exec.ExitError)) {
			t.Fatal(err)
		}
		if got := cmd.ProcessState.ExitCode(); got != code {
			wrong = fmt.Errorf("%s: exit status %d, want %d: %s", command, got, code, output)
		}
		for _, w := range words {
			if !strings.Contains(string(output), w) {
				wrong = errors.Join(wrong, fmt.Errorf("%s: no %q in %s", command, w, output))
			}
		}
		return wrong
	}
	expect := func(code int, command string, words ...string) {
		t.Helper()
		if err := run(code, command, words...); err != nil {
			t.Error(err)
		}
	}
	// An Apache Kafka broker applies a change shortly after the response, so retry.
	status := func(words ...string) {
		t.Helper()
		cluster.Eventually(ctx, t, "the status", func(context.Context) error { return run(0, "status", words...) })
	}
	expect(1, "move t-0=12,12", "is listed twice")
	expect(0, "move t-0=12 --throttle 1000 --no-wait", "7.6 MiB", "reassignments started")
	status("t-0", "7.6 MiB", "replicas of t are throttled")
	expect(0, "cancel", "1 partition: reassignment canceled")
	status("no reassignments in progress\n")
	expect(0, "move t-0=12 --throttle 100MB", "1 partition reassigned in")
	expect(0, "balance --topics t --replicas 2", "1 partition reassigned in")
	status("no reassignments in progress\n")
}
