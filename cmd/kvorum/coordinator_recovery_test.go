package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
)

// TestHealthReportsACoordinatorPartitionThatCannotLoad checks that health reports a partition of __consumer_offsets with an undecodable record, and
// that the documented last resort makes the partition available again.
func TestHealthReportsACoordinatorPartitionThatCannotLoad(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cluster := kvorumtest.StartCluster(t, 1, kvorumtest.Topics(kvorumtest.Topic{Name: "orders"}),
		kvorumtest.Property("offsets.topic.num.partitions", "1"))
	await := func(words string, code int, want string) cmdResult {
		t.Helper()
		for {
			r := kvorum(t, append(strings.Fields(words), "-b", cluster.Bootstrap)...)
			if r.code == code && strings.Contains(r.stdout, want) {
				return r
			}
			if ctx.Err() != nil {
				t.Fatalf("kvorum %s: %+v, want status %d and %q", words, r, code, want)
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
	await("group seek readers --to start --topics orders", exit.OK, "")

	// Only this client ID may produce to an internal topic. The record is group metadata with an unknown version.
	producer, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap), kgo.ClientID("__admin_client"), kgo.DisableIdempotentWrite())
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	bad := &kgo.Record{Topic: kafka.OffsetsTopic, Key: []byte{0, 2, 0, 1, 'g'}, Value: []byte{0, 99}}
	if err := producer.ProduceSync(ctx, bad).FirstErr(); err != nil {
		t.Fatal(err)
	}
	cluster.Stop(1)
	if err := cluster.Start(ctx, 1); err != nil {
		t.Fatal(err)
	}
	health := await("cluster health -o json", exit.Unhealthy, string(problem.CoordinatorLoadFailed)).stdout
	if !strings.Contains(health, kafka.OffsetsTopic+"-0") || !strings.Contains(health, fmt.Sprintf("before offset %d ", bad.Offset+1)) {
		t.Errorf("health does not name the partition and the offset:\n%s", health)
	}

	page, err := os.ReadFile("../../docs/operate/coordinator-recovery.md")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(page)) {
		if command, ok := strings.CutPrefix(line, "    kvorum "); ok {
			await(command, exit.OK, "")
		}
	}
	await("group seek readers --to start --topics orders", exit.OK, "")
	await("cluster health", exit.OK, "")
}
