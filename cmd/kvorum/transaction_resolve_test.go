package main

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/transactions"
	"kvorum/broker/coordinator/statelog"
	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// TestUnknownTransaction corrupts the latest state record of a transaction in its only replica. The producer is blocked until an operator resolves
// the transaction. The partition that the lost record added then has a hanging transaction, which find-hanging must report.
func TestUnknownTransaction(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	brokers := kvorumtest.StartCluster(t, 1, kvorumtest.Topics(kvorumtest.Topic{Name: "a"}, kvorumtest.Topic{Name: "b"}),
		kvorumtest.Property("log.dirs", filepath.ToSlash(dir)))
	client := begin(t, brokers.Bootstrap, "pay", "a", 0)
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "b"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	client.Close()
	if output := mustRun(t, brokers.Bootstrap, "transaction resolve --all --abort"); output != "no transactions are in state Unknown\n" {
		t.Errorf("without unknown transactions: %q", output)
	}
	brokers.Stop(1)
	corruptLastBatch(t, filepath.Join(dir, kafka.TopicPartition{Topic: kafka.TransactionsTopic, Partition: statelog.PartitionOf("pay", 4)}.String()))
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	if err := brokers.Start(ctx, 1); err != nil {
		t.Fatal(err)
	}
	for listed := []transactions.ListedTransaction{}; len(listed) == 0; time.Sleep(pollInterval) {
		r := kvorum(t, "transaction", "list", "--states", "unknown", "-o", "json", "-b", brokers.Bootstrap)
		if err := json.Unmarshal([]byte(r.stdout), &listed); ctx.Err() != nil {
			t.Fatalf("no transaction reached state Unknown: %+v, %v", r, err)
		}
	}
	if r := kvorum(t, "cluster", "health", "-b", brokers.Bootstrap); !strings.Contains(r.stdout, "warning: unknown transactions: ") ||
		!strings.Contains(r.stdout, "`kvorum transaction resolve ID --commit -b "+brokers.Bootstrap+"`") {
		t.Errorf("health: %+v", r)
	}
	for _, c := range [][2]string{
		{"resolve pay --commit --dry-run", "pay: would resolve\n"}, {"resolve --all --commit", "pay: resolved\n"},
	} {
		if output := mustRun(t, brokers.Bootstrap, "transaction "+c[0]); output != c[1] {
			t.Errorf("%s: %q", c[0], output)
		}
	}
	reader, err := kgo.NewClient(kgo.SeedBrokers(brokers.Bootstrap), kgo.ConsumeTopics("a"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	if got := reader.PollFetches(ctx).Records(); len(got) != 1 {
		t.Errorf("got %d committed records, want 1", len(got))
	}
	if output := mustRun(t, brokers.Bootstrap, "transaction find-hanging"); !strings.Contains(output, "--topic b --partition 0 --start-offset 0") {
		t.Errorf("find-hanging printed %q", output)
	}
	begin(t, brokers.Bootstrap, "pay", "a", 0).Close()
	if r := kvorum(t, "transaction", "resolve", "pay", "--abort", "-b", brokers.Bootstrap); r.code != exit.Failure ||
		!strings.Contains(r.stderr, "its state is Ongoing, not Unknown") {
		t.Errorf("resolve a transaction whose state is known: %+v", r)
	}
}

// corruptLastBatch corrupts the records of a partition's last batch.
func corruptLastBatch(t *testing.T, partition string) {
	t.Helper()
	file := filepath.Join(partition, "00000000000000000000.log")
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for v, err := range batch.All(data) {
		if err != nil {
			t.Fatal(err)
		}
		if v.EndOffset() == 3 {
			v[len(v)-1] ^= 0xff
		}
	}
	if err := os.WriteFile(file, data, 0o600); err != nil {
		t.Fatal(err)
	}
}
