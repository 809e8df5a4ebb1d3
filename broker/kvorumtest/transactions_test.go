package kvorumtest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/kvorumtest"
)

const copied = 60 // number of records

// TestExactlyOnce copies records in transactions, using several transactional IDs with coordinators on different brokers. Some transactions are
// aborted, and the brokers are restarted in between. Each record must be copied exactly once.
func TestExactlyOnce(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	in := kvorumtest.Topic{Name: "in", Partitions: 3, Replicas: 3}
	for i := range copied {
		in.Records = append(in.Records, &kgo.Record{Partition: int32(i % 3), Value: fmt.Append(nil, i)})
	}
	cluster := kvorumtest.StartCluster(t, 3, kvorumtest.Topics(in, kvorumtest.Topic{Name: "out", Partitions: 3, Replicas: 3}),
		kvorumtest.Property("offsets.topic.replication.factor", "3"),
		kvorumtest.Property("transaction.state.log.replication.factor", "3"), kvorumtest.Property("transaction.state.log.min.isr", "2"))
	left := copied
	for id := 1; left > 0; id = id%3 + 1 {
		n, err := copySome(ctx, cluster.Bootstrap, fmt.Sprint("copier-", id), left)
		if err != nil {
			t.Fatalf("%d records are left: %v", left, err)
		}
		left -= n
		cluster.Stop(id)
		if err := cluster.Start(ctx, id); err != nil {
			t.Fatal(err)
		}
	}
	reader, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap), kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	seen := map[string]int{}
	for n := 0; n < copied && ctx.Err() == nil; {
		for _, r := range reader.PollFetches(ctx).Records() {
			seen[string(r.Value)]++
			n++
		}
	}
	for i := range copied {
		if n := seen[fmt.Sprint(i)]; n != 1 {
			t.Errorf("record %d was copied %d times, want 1", i, n)
		}
	}
}

// copySome aborts one transaction and then commits up to three. It returns the number of records in the committed transactions.
func copySome(ctx context.Context, bootstrap, id string, left int) (n int, err error) {
	s, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(bootstrap), kgo.TransactionalID(id), kgo.ConsumerGroup("copiers"), kgo.ConsumeTopics("in"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.DefaultProduceTopic("out"))
	if err != nil {
		return 0, err
	}
	defer s.Close()
	for i := 0; i < 4 && n < left; i++ {
		records := s.PollRecords(ctx, 7).Records()
		if ctx.Err() != nil {
			return n, ctx.Err()
		}
		if err := s.Begin(); err != nil {
			return n, err
		}
		produced := kgo.AbortingFirstErrPromise(s.Client())
		for _, r := range records {
			s.Produce(ctx, kgo.StringRecord(string(r.Value)), produced.Promise())
		}
		failed := produced.Err()
		if errors.Is(failed, kerr.InvalidTxnState) { // unexpected, because no write in this test arrives late
			return n, fmt.Errorf("write in transaction %d of %s: %w", i, id, failed)
		}
		committed, err := s.End(ctx, kgo.TransactionEndTry(i > 0 && failed == nil))
		if err != nil {
			return n, fmt.Errorf("end transaction %d of %s: %w", i, id, err)
		}
		if committed {
			n += len(records)
		}
	}
	return n, nil
}

// TestCommitWithoutALeader commits a transaction while the only replica of one partition is down. The records in the other partitions become visible
// immediately, and the remaining record when its broker restarts. The producer can then start the next transaction.
func TestCommitWithoutALeader(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	cluster := kvorumtest.StartCluster(t, 3, kvorumtest.Topics(kvorumtest.Topic{Name: "t", Partitions: 3, Replicas: 1}),
		kvorumtest.Property("transaction.state.log.replication.factor", "3"), kvorumtest.Property("transaction.state.log.min.isr", "2"))
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap), kgo.TransactionalID("x"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	topics, err := kadm.NewClient(client).ListTopics(ctx, "t")
	if err != nil {
		t.Fatal(err)
	}
	var offline kadm.PartitionDetail // not led by broker 1, which is the controller
	for _, p := range topics["t"].Partitions {
		if p.Leader != 1 {
			offline = p
		}
	}
	write := func(between func()) {
		t.Helper()
		if err := client.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		for p := range int32(3) {
			if err := client.ProduceSync(ctx, &kgo.Record{Topic: "t", Partition: p}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		between()
		if err := client.EndTransaction(ctx, kgo.TryCommit); err != nil {
			t.Fatal(err)
		}
	}
	write(func() { cluster.Stop(int(offline.Leader)) })
	reader, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap), kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	seen := map[int32]int{}
	read := func(want int) { // want is the cumulative number of records
		t.Helper()
		for n := 0; n < want; {
			n = 0
			for _, r := range reader.PollFetches(ctx).Records() {
				seen[r.Partition]++
			}
			for _, of := range seen {
				n += of
			}
			if ctx.Err() != nil {
				t.Fatalf("timed out waiting for %d records, got %v by partition", want, seen)
			}
		}
	}
	if read(2); seen[offline.Partition] > 0 {
		t.Errorf("got records from a partition without a leader: %v", seen)
	}
	if err := cluster.Start(ctx, int(offline.Leader)); err != nil {
		t.Fatal(err)
	}
	read(3)
	write(func() {})
	if read(6); seen[offline.Partition] != 2 {
		t.Errorf("got final record counts %v, want 2 per partition", seen)
	}
}
