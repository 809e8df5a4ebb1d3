//go:build processes

package randomized

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/vfs/powerloss"
)

// TestPowerLossLowersCommittedOffsets cuts the power of a node with a flushed __consumer_offsets and a topic that has opted out of flushing. New records
// take the lost offsets before the group returns, and the group must receive all of them.
func TestPowerLossLowersCommittedOffsets(t *testing.T) {
	t.Parallel()
	const topic, group, partitions, perRound = "clicks", "billing", 16, 100
	ctx, journal := t.Context(), filepath.Join(t.TempDir(), "journal")
	node := cluster.FormatSingleOf(ctx, t, cluster.PlantedBinary(t), nil)
	node.Server.(*cluster.Node).Wrap = []string{"env", "KVORUM_POWERLOSS=" + journal}
	node.StartReady(ctx, t)
	clients := cluster.Connect(t, []string{node.Bootstrap}, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	produce := func(value string) {
		var records []*kgo.Record
		for i := range partitions * perRound {
			records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % partitions), Value: []byte(value)})
		}
		cluster.Produce(ctx, t, clients.NewClient(), records...)
	}
	ends := func() (listed kadm.ListedOffsets) {
		clients.Eventually("the end offsets", func(ctx context.Context) (err error) {
			listed, err = clients.Admin().ListEndOffsets(ctx, topic)
			return errors.Join(err, listed.Error())
		})
		return listed
	}
	cluster.CreateTopic(ctx, t, clients.Admin(), partitions, 1, map[string]*string{"flush.messages": new("9223372036854775807")}, topic)
	produce("flushed by the shutdown")
	node.Stop(t)
	node.StartReady(ctx, t)
	produce("in the page cache")
	consumed := kadm.Offsets{}
	for p := range int32(partitions) {
		consumed.AddOffset(topic, p, 2*perRound, -1)
	}
	clients.Eventually("the commit", func(ctx context.Context) error { return clients.Admin().CommitAllOffsets(ctx, group, consumed) })

	node.Kill()
	_, err := powerloss.Lose(journal, rand.New(rand.NewPCG(uint64(number(t, "KVORUM_SEED", 1)), 8)))
	clients.NoError(err)
	node.StartReady(ctx, t)
	surviving, shortened := ends(), 0
	surviving.Each(func(end kadm.ListedOffset) {
		if end.Offset < 2*perRound {
			shortened++
		}
	})
	if shortened == 0 {
		t.Fatal("no partition has lost its tail")
	}
	produce("new")
	produce("new")

	consumer, first := clients.NewClient(kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit()), map[int32]bool{}
	defer consumer.Close()
	for len(first) < partitions {
		for _, r := range cluster.Consume(ctx, t, consumer, 1) {
			if want := surviving[topic][r.Partition].Offset; !first[r.Partition] && r.Offset != want {
				t.Errorf("partition %d: the group resumed at offset %d, but the new records start at %d", r.Partition, r.Offset, want)
			}
			first[r.Partition] = true
		}
	}
	clients.Eventually("a log message for each lowered offset", func(context.Context) error { // The node writes its log asynchronously.
		log, err := os.ReadFile(node.Process().Log())
		if logged := strings.Count(string(log), "lowered a committed offset"); err == nil && logged != shortened {
			err = fmt.Errorf("the node logged %d lowered offsets, want %d", logged, shortened)
		}
		return err
	})
}
