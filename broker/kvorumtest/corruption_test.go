package kvorumtest_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/kvorumtest"
	"kvorum/internal/kafka"
)

// TestCorruptCoordinatorIsRepaired corrupts the log of a transaction coordinator and forces a reload. The broker must repair its log and remain
// the leader. Producers must see no error.
func TestCorruptCoordinatorIsRepaired(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	dirs := map[int32]string{1: t.TempDir(), 2: t.TempDir(), 3: t.TempDir()}
	options := []kvorumtest.Option{
		kvorumtest.Topics(kvorumtest.Topic{Name: "t", Replicas: 3}), kvorumtest.Property("transaction.state.log.num.partitions", "1"),
		kvorumtest.Property("transaction.state.log.replication.factor", "3"), kvorumtest.Property("transaction.state.log.min.isr", "2"),
	}
	for id, dir := range dirs {
		options = append(options, kvorumtest.PropertyOf(int(id), "log.dirs", filepath.ToSlash(dir)))
	}
	cluster := kvorumtest.StartCluster(t, 3, options...)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap), kgo.TransactionalID("x"), kgo.DefaultProduceTopic("t"),
		kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	commit := func() {
		t.Helper()
		t.Logf("%s: begin", time.Now().Format("05.000"))
		if err := client.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := client.ProduceSync(ctx, new(kgo.Record)).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if err := client.EndTransaction(ctx, kgo.TryCommit); err != nil {
			t.Fatal(err)
		}
	}
	admin := kadm.NewClient(client)
	await := func(what string, is func(kadm.PartitionDetail) bool) kadm.PartitionDetail {
		t.Helper()
		for {
			topics, err := admin.ListTopicsWithInternal(ctx, kafka.TransactionsTopic)
			if p, ok := topics[kafka.TransactionsTopic].Partitions[0]; err == nil && ok && is(p) {
				t.Logf("%s: %v", time.Now().Format("05.000"), what)
				return p
			}
			if ctx.Err() != nil {
				t.Fatalf("%s: %v, %v", what, topics, err)
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
	commit()
	inSync := func(p kadm.PartitionDetail) bool { return len(p.ISR) == 3 && len(p.OfflineReplicas) == 0 }
	first := await("all replicas are in sync", inSync).Leader
	segment := filepath.Join(dirs[first], kafka.TransactionsTopic+"-0", "00000000000000000000.log")
	intact, err := os.ReadFile(segment)
	if err != nil {
		t.Fatal(err)
	}
	corruptSegment(t, segment)
	forceReload(ctx, t, cluster.Bootstrap)
	commit()
	if repaired, err := os.ReadFile(segment); !bytes.HasPrefix(repaired, intact) {
		t.Errorf("the segment is not repaired: %v", err)
	}
	await("the leader is unchanged", func(p kadm.PartitionDetail) bool { return p.Leader == first && inSync(p) })
}

// corruptSegment overwrites record bytes in the first batch of a segment.
func corruptSegment(t *testing.T, file string) {
	t.Helper()
	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(slices.Repeat([]byte{0xff}, 4), 62); err != nil {
		t.Fatal(err)
	}
}

// forceReload appends a record to the coordinator's partition from outside. The coordinator reloads the partition when it notices the record.
func forceReload(ctx context.Context, t *testing.T, bootstrap string) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(bootstrap), kgo.ClientID("__admin_client"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: kafka.TransactionsTopic, Key: []byte{0, 0, 0, 1, 'y'}}).FirstErr(); err != nil {
		t.Fatal(err)
	}
}
