//go:build processes

package replication

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// TestLongestLogLeads gives every replica of a partition an unclean shutdown, so that none is certain to have all committed records. The first
// replica was lagging, the last leader has lost the end of its log, and the last replica has every record. The last replica must be elected.
func TestLongestLogLeads(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, Properties: map[string]string{
		"unclean.recovery.manager.enabled": "true", "broker.session.timeout.ms": "4000",
	}})
	brokers := q.StartKvorumBrokers(ctx, t, 3, nil)
	behind, last, complete := brokers[0], brokers[1], brokers[2]
	admin := kadm.NewClient(newClient(t, kgo.SeedBrokers(last.Client)))
	createOn(ctx, t, last.Client, "t", behind.ID, last.ID, complete.ID)
	producer := newClient(t, kgo.SeedBrokers(last.Client), kgo.DefaultProduceTopic("t"), kgo.ProducerLinger(0))
	write := func(from, to int) {
		for n := from; n < to; n++ {
			if err := producer.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(n))).FirstErr(); err != nil {
				t.Fatalf("record %d: %v", n, err)
			}
		}
	}
	cluster.AwaitISR(ctx, t, admin, "t", 3)
	write(0, 20)
	behind.Kill()
	cluster.AwaitISR(ctx, t, admin, "t", 2)
	write(20, 60)
	complete.Kill()
	cluster.AwaitISR(ctx, t, admin, "t", 1)
	last.Kill()

	for _, b := range brokers {
		if err := os.Remove(filepath.Join(b.DataDir(), "kvorum-incarnation")); err != nil {
			t.Fatal(err)
		}
	}
	halve(t, filepath.Join(last.DataDir(), "t-0", "00000000000000000000.log"))
	for _, b := range brokers {
		b.Start(t)
	}
	cluster.AwaitISR(ctx, t, admin, "t", 3)
	reader := newClient(t, kgo.SeedBrokers(last.Client), kgo.ConsumeTopics("t"))
	reading, stop := context.WithTimeout(ctx, cluster.WaitTimeout)
	defer stop()
	for n, r := range cluster.Consume(reading, t, reader, 60) {
		if string(r.Value) != fmt.Sprint(n) {
			t.Fatalf("record %d is %s", n, r.Value)
		}
	}
	if n := cluster.Logged(t, "elected the replica with the best log", q.Nodes()...); n != 1 {
		t.Errorf("got %d unclean recoveries, want 1", n)
	}
}

// createOn creates a single-partition topic with the given replicas. min.insync.replicas is 2, or 1 for a single replica.
func createOn(ctx context.Context, t *testing.T, address, name string, replicas ...int32) {
	t.Helper()
	cluster.TopicSpec{Name: name, Assignment: [][]int32{replicas}, Configs: cluster.MinISR(min(2, len(replicas)))}.CreateAt(ctx, t, address)
}

// halve truncates a segment to half its size, as a power loss can do to a log that was not fsynced.
func halve(t *testing.T, log string) {
	t.Helper()
	info, err := os.Stat(log)
	if err == nil {
		err = os.Truncate(log, info.Size()/2)
	}
	if err != nil {
		t.Fatal(err)
	}
}
