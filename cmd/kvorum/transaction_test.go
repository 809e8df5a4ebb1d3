package main

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/transactions"
	"kvorum/broker/coordinator/statelog"
	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/kafka"
)

// begin starts a transaction and produces one record with a timestamp in the past. The caller closes the client, which leaves the transaction open.
func begin(t *testing.T, broker, id, topic string, ago time.Duration) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.TransactionalID(id), kgo.DefaultProduceTopic(topic))
	if err != nil {
		t.Fatal(err)
	}
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(t.Context(), &kgo.Record{Timestamp: time.Now().Add(-ago)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return client
}

func TestTransactionCommands(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t, kvorumtest.Topics(kvorumtest.Topic{Name: "a"}))
	if output := mustRun(t, broker, "transaction find-hanging"); output != "no hanging transactions found\n" {
		t.Errorf("without transactions: %q", output)
	}
	client := begin(t, broker, "pay", "a", 0)
	defer client.Close()
	var listed []transactions.ListedTransaction
	if err := json.Unmarshal([]byte(mustRun(t, broker, "transaction list --states ongoing -o json")), &listed); err != nil || len(listed) != 1 ||
		listed[0].ID != "pay" || listed[0].State != "Ongoing" {
		t.Errorf("list: %+v: %v", listed, err)
	}
	var described []transactions.Transaction
	if err := json.Unmarshal([]byte(mustRun(t, broker, "transaction describe pay -o json")), &described); err != nil || len(described) != 1 ||
		len(described[0].Partitions) != 1 || described[0].Partitions[0] != "a-0" || described[0].StartedMs <= 0 {
		t.Errorf("describe: %+v: %v", described, err)
	}
	if output := mustRun(t, broker, "transaction find-hanging a"); output != "no hanging transactions found\n" {
		t.Errorf("with an ongoing transaction: %q", output)
	}
	for words, want := range map[string]string{
		"list":                            "TransactionalId\tCoordinator\tProducerId\tTransactionState\t\npay            \t1          \t",
		"describe --transactional-id pay": "CoordinatorId\tTransactionalId\t",
		"describe-producers --topic a --partition 0": "ProducerId\tProducerEpoch\tLatestCoordinatorEpoch\t",
		"find-hanging --topic a":                     "Topic\tPartition\tProducerId\tProducerEpoch\tCoordinatorEpoch\tStartOffset\tLastTimestamp\tDuration(min)\t\n",
	} {
		r := kvorum(t, append([]string{"compat", "kafka-transactions", "--bootstrap-server", broker}, strings.Fields(words)...)...)
		if r.code != exit.OK || !strings.HasPrefix(r.stdout, want) {
			t.Errorf("kafka-transactions %s: %+v", words, r)
		}
	}
	if output := mustRun(t, broker, "transaction abort pay --dry-run"); output != "pay: would abort\n" {
		t.Errorf("dry run: %q", output)
	}
	if output := mustRun(t, broker, "transaction abort pay"); output != "pay: aborted\n" {
		t.Errorf("abort: %q", output)
	}
	if err := client.EndTransaction(t.Context(), kgo.TryCommit); err == nil {
		t.Error("the producer committed an aborted transaction")
	}
	for words, want := range map[string]string{
		"transaction abort pay":       "abort the transaction of pay: no transaction is open (state ",
		"transaction describe gone":   "describe transactional ID gone: transactional ID not found: list the transactions with `kvorum transaction list`",
		"transaction abort":           "specify either transactional IDs, or a hanging transaction",
		"transaction find-hanging no": "topic no does not exist",
		"transaction abort --topic a --partition 0 --start-offset 7": "no hanging transaction starts at offset 7 of a-0: " +
			"list hanging transactions with `kvorum transaction find-hanging`",
	} {
		if r := kvorum(t, append(strings.Fields(words), "-b", broker)...); r.code != exit.Failure || !strings.HasPrefix(r.stderr, "kvorum: "+want) {
			t.Errorf("kvorum %s: %+v", words, r)
		}
	}
}

// TestHangingTransaction checks the case in which a coordinator has lost the state of a transaction, which then stays open forever.
func TestHangingTransaction(t *testing.T) {
	t.Parallel()
	brokers := kvorumtest.StartCluster(t, 1, kvorumtest.Topics(kvorumtest.Topic{Name: "a"}))
	begin(t, brokers.Bootstrap, "lost", "a", time.Hour).Close()
	deleteTransactionState(t, brokers.Bootstrap, "lost")
	brokers.Stop(1)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := brokers.Start(ctx, 1); err != nil {
		t.Fatal(err)
	}
	const warning = "warning: late transactions: read_committed consumers are blocked by transactions that should have ended long ago, in a-0\n"
	if r := kvorum(t, "cluster", "health", "-b", brokers.Bootstrap); !strings.Contains(r.stdout, warning) ||
		!strings.Contains(r.stdout, "`kvorum transaction find-hanging -b "+brokers.Bootstrap+"`") {
		t.Errorf("health: %+v", r)
	}
	output := mustRun(t, brokers.Bootstrap, "transaction find-hanging")
	lines := strings.Split(strings.TrimSpace(output), "\n")
	words, ok := strings.CutPrefix(lines[len(lines)-1], "kvorum ")
	if !ok || words != "transaction abort --topic a --partition 0 --start-offset 0" {
		t.Fatalf("find-hanging printed %q", output)
	}
	if output := mustRun(t, brokers.Bootstrap, words); output != "a-0 at offset 0: aborted\n" {
		t.Errorf("abort: %q", output)
	}
	if output := mustRun(t, brokers.Bootstrap, "transaction find-hanging"); output != "no hanging transactions found\n" {
		t.Errorf("afterwards: %q", output)
	}
	if r := kvorum(t, "cluster", "health", "-b", brokers.Bootstrap); strings.Contains(r.stdout, "late transactions") {
		t.Errorf("health afterwards: %+v", r)
	}
}

// deleteTransactionState deletes a transactional ID from the coordinator's log. The coordinator notices when it next loads the log.
func deleteTransactionState(t *testing.T, broker, id string) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.ClientID("__admin_client"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	tombstone := &kgo.Record{Topic: kafka.TransactionsTopic, Partition: int32(statelog.PartitionOf(id, 4)),
		Key: append([]byte{0, 0, 0, byte(len(id))}, id...)}
	if err := client.ProduceSync(t.Context(), tombstone).FirstErr(); err != nil {
		t.Fatal(err)
	}
}
