//go:build processes

package replication

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
)

// TestCorruptReplicasAreRepaired corrupts two replicas of a stopped broker under load: one batch in the first, and the whole segment file in the
// second. The broker must repair both by itself, and no record may be lost or duplicated.
func TestCorruptReplicasAreRepaired(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	l := startLoad(ctx, t, 1)
	l.producer.more(ctx, 2000)
	b := l.Brokers[1]
	b.Stop(t)
	l.producer.more(ctx, 200)
	corruptSegment(t, b, 0, func(log []byte) { copy(log[8:], "\xff\xff\xff\xff") }) // the length field of the first batch
	corruptSegment(t, b, 1, func(log []byte) { copy(log, bytes.Repeat([]byte{0xa5}, len(log))) })
	cluster.StartReady(ctx, t, b)
	l.producer.more(ctx, 200)
	reader := l.NewClient()
	for partition := range int32(2) {
		cluster.Eventually(ctx, t, fmt.Sprintf("the first records of partition %d on %s", partition, b), func(ctx context.Context) error {
			return readFirst(ctx, reader, b.ID, partition)
		})
	}
	cluster.AwaitISR(ctx, t, l.Admin(), loadTopic, 3)
	l.finish(ctx, t)
}

// corruptSegment applies change to the only segment of a partition of loadTopic.
func corruptSegment(t *testing.T, b *cluster.Node, partition int, change func(log []byte)) {
	t.Helper()
	path := filepath.Join(b.DataDir(), fmt.Sprintf("%s-%d", loadTopic, partition), "00000000000000000000.log")
	log, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	change(log)
	if err := os.WriteFile(path, log, 0o600); err != nil {
		t.Fatal(err)
	}
}

// readFirst fetches from the start of a partition of loadTopic on the given broker, which need not be the leader.
func readFirst(ctx context.Context, c *kgo.Client, broker, partition int32) error {
	topics, err := kmsg.NewPtrMetadataRequest(), error(nil)
	name := loadTopic
	topics.Topics = []kmsg.MetadataRequestTopic{{Topic: &name}}
	known, err := topics.RequestWith(ctx, c)
	if err != nil {
		return err
	}
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes, req.MaxWaitMillis = 1<<20, 100
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.PartitionMaxBytes = partition, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: loadTopic, TopicID: known.Topics[0].TopicID,
		Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := c.Broker(int(broker)).RetriableRequest(ctx, req)
	if err != nil {
		return err
	}
	response := resp.(*kmsg.FetchResponse)
	if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return fmt.Errorf("the response has %d topics: %w", len(response.Topics), kerr.ErrorForCode(response.ErrorCode))
	}
	got := response.Topics[0].Partitions[0]
	if err := kerr.ErrorForCode(got.ErrorCode); err != nil {
		return err
	}
	if len(got.RecordBatches) == 0 {
		return fmt.Errorf("the response has no records")
	}
	return nil
}
