//go:build processes

package replication

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// TestUnreadableLogDelaysTheElection restarts every broker after a power loss, one of them with a log that cannot be opened. `kvorum cluster health`
// must name the cause and a command that elects an intact replica, from which the corrupt one is repaired.
func TestUnreadableLogDelaysTheElection(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	brokers := startCluster(ctx, t, 1, map[string]string{"broker.session.timeout.ms": "4000"}, 3, nil).Brokers
	corrupt, behind, best := brokers[0], brokers[1], brokers[2]
	client := newClient(t, kgo.SeedBrokers(best.Client), kgo.DefaultProduceTopic(loadTopic), kgo.ProducerLinger(0))
	admin := kadm.NewClient(client)
	createOn(ctx, t, best.Client, loadTopic, corrupt.ID, behind.ID, best.ID)
	cluster.AwaitISR(ctx, t, admin, loadTopic, 3)
	const records = 20
	for n := range records {
		if err := client.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(n))).FirstErr(); err != nil {
			t.Fatalf("record %d: %v", n, err)
		}
	}
	corrupt.Stop(t) // A clean shutdown moves the recovery point past the records.
	cluster.StartReady(ctx, t, corrupt)
	cluster.AwaitISR(ctx, t, admin, loadTopic, 3)
	for _, b := range brokers {
		b.Kill()
		if err := os.Remove(filepath.Join(b.DataDir(), "kvorum-incarnation")); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"kvorum-manifest", "partition.metadata"} { // Both files have the topic ID.
		if err := os.WriteFile(filepath.Join(partitionDir(corrupt, loadTopic), name), bytes.Repeat([]byte{0xa5}, 40), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	halve(t, filepath.Join(behind.DataDir(), loadTopic+"-0", "00000000000000000000.log"))
	for _, b := range brokers {
		b.Start(t)
	}

	binary, elect := cluster.Binary(t), "partitions elect --unclean --topics "+loadTopic
	run := func(command string) (string, error) {
		out, err := exec.CommandContext(ctx, binary, append(strings.Fields(command), "-b", best.Client)...).CombinedOutput()
		return strings.Join(strings.Fields(string(out)), " "), err
	}
	cluster.Eventually(ctx, t, "health to explain the delay", func(context.Context) error {
		out, _ := run("cluster health") // It exits with status 2.
		for _, want := range []string{"corrupt and cannot be opened", fmt.Sprintf("Only if broker %d cannot open its log", corrupt.ID), elect} {
			if !strings.Contains(out, want) {
				return fmt.Errorf("%q is missing from: %s", want, out)
			}
		}
		return nil
	})
	if out, err := run(elect); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	cluster.AwaitISR(ctx, t, admin, loadTopic, 3)
	cluster.Eventually(ctx, t, "the corrupt replica to be repaired", func(ctx context.Context) error { return readFirst(ctx, client, corrupt.ID, 0) })
	cluster.Eventually(ctx, t, "every record to be committed", func(ctx context.Context) error {
		ends, err := admin.ListEndOffsets(ctx, loadTopic)
		if end, _ := ends.Lookup(loadTopic, 0); err == nil && end.Offset != records {
			err = fmt.Errorf("the end offset is %+v, want %d", end, records)
		}
		return err
	})
}
