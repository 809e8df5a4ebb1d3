//go:build processes

package randomized

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

const (
	fewDescriptors  = 512
	manyPartitions  = 2_000 // three files per partition
	idleConnections = 600   // more than the file descriptor limit

	descriptorsTimeout = 8 * time.Minute
)

// TestLowFileDescriptorLimit checks that a node limited to 512 file descriptors serves 2,000 partitions, even with many idle connections and after a kill.
// The limit must not cost it a partition, a log directory or a record.
func TestLowFileDescriptorLimit(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), descriptorsTimeout)
	defer cancel()
	s := cluster.FormatSingleKvorum(ctx, t, nil)
	node := s.Server.(*cluster.Node)
	node.Wrap = []string{"sh", "-c", fmt.Sprintf(`ulimit -n %d; exec "$@"`, fewDescriptors), "sh"}
	s.StartReady(ctx, t)
	client := cluster.NewClient(t, kgo.SeedBrokers(s.Bootstrap), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic("wide"),
		kgo.UnknownTopicRetries(-1), kgo.ConnIdleTimeout(descriptorsTimeout))
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopic(ctx, manyPartitions, 1, nil, "wide"); err != nil {
		t.Fatal(err)
	}
	produceWithIdleConnections(ctx, t, client, s.Bootstrap)
	readEach(ctx, t, s.Bootstrap, 2)
	node.Kill()
	s.StartReady(ctx, t)
	produceWithIdleConnections(ctx, t, client, s.Bootstrap)
	readEach(ctx, t, s.Bootstrap, 4)
	text, err := os.ReadFile(node.Process().Log())
	if err != nil {
		t.Fatal(err)
	}
	for _, trouble := range []string{"went offline", "log directory is offline", "partition failed", "panic"} {
		if strings.Contains(string(text), trouble) {
			t.Errorf("the node's log contains %q", trouble)
		}
	}
	if err := node.Process().Stop(descriptorsTimeout); err != nil {
		t.Error(err)
	}
}

// produceWithIdleConnections produces two records to each partition, the second while many idle connections are open. The node rejects the excess
// connections.
func produceWithIdleConnections(ctx context.Context, t *testing.T, client *kgo.Client, address string) {
	t.Helper()
	produceOneEach(ctx, t, client)
	for range idleConnections {
		c, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
	}
	produceOneEach(ctx, t, client) // The client reuses its existing connection.
}

// produceOneEach produces one record to each partition.
func produceOneEach(ctx context.Context, t *testing.T, client *kgo.Client) {
	t.Helper()
	records := make([]*kgo.Record, manyPartitions)
	for p := range records {
		records[p] = &kgo.Record{Partition: int32(p), Value: fmt.Appendf(nil, "of %d", p)}
	}
	cluster.Produce(ctx, t, client, records...)
}

// readEach checks that each partition has exactly want records.
func readEach(ctx context.Context, t *testing.T, bootstrap string, want int) {
	t.Helper()
	client := cluster.NewClient(t, kgo.SeedBrokers(bootstrap), kgo.ConsumeTopics("wide"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer client.Close()
	got := make([]int, manyPartitions)
	for whole := 0; whole < manyPartitions; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err0(); err != nil {
			t.Fatalf("%d of %d partitions were read: %v", whole, manyPartitions, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if wrote := fmt.Sprintf("of %d", r.Partition); string(r.Value) != wrote {
				t.Fatalf("partition %d has %q, want %q", r.Partition, r.Value, wrote)
			}
			if got[r.Partition]++; got[r.Partition] == want {
				whole++
			}
		})
	}
	for p, n := range got {
		if n != want {
			t.Errorf("%d records in partition %d, want %d", n, p, want)
		}
	}
}
