package verify

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/offsets"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
)

const (
	// fetchBytes limits a response, except that a leader always returns one whole batch.
	fetchBytes = 1 << 20
	// fetchWait gives a leader time to read from tiered storage.
	fetchWait    = 500 * time.Millisecond
	retryBackoff = 100 * time.Millisecond
)

// replica reads a partition from its leader in one cluster. It sends Fetch requests itself, because a consumer does not expose batches.
type replica struct {
	cluster   *conn.Cluster
	topic     string
	topicID   kadm.TopicID
	partition int32
	leader    int32
}

func newReplica(c *conn.Cluster, t kadm.TopicDetail, partition kafka.PartitionID) *replica {
	return &replica{cluster: c, topic: t.Topic, topicID: t.ID, partition: int32(partition), leader: t.Partitions[int32(partition)].Leader}
}

// offset returns the log start offset or the high watermark.
func (r *replica) offset(ctx context.Context, timestamp int64) (kafka.Offset, error) {
	found, err := offsets.List(ctx, r.cluster, kadm.TopicsSet{r.topic: {r.partition: {}}}, timestamp)
	offset, ok := found[r.topic][r.partition]
	if err == nil && !ok {
		err = errors.New("the response does not have the partition")
	}
	return kafka.Offset(offset), err
}

// fetch implements fetchFunc. It follows leader changes until the request timeout.
func (r *replica) fetch(ctx context.Context, offset kafka.Offset) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, r.cluster.Access.Timeout)
	defer cancel()
	for {
		batches, err := r.fetchOnce(ctx, offset)
		code, rejected := errors.AsType[*kerr.Error](err)
		switch {
		case code == kerr.OffsetOutOfRange:
			return nil, errDeleted
		case err == nil || rejected && (!code.Retriable || code == kerr.CorruptMessage) || !clock.Sleep(ctx, retryBackoff):
			return batches, err
		}
		if m, err := r.cluster.Metadata(ctx, r.topic); err == nil {
			r.leader = m.Topics[r.topic].Partitions[r.partition].Leader
		}
	}
}

func (r *replica) fetchOnce(ctx context.Context, offset kafka.Offset) ([]byte, error) {
	if r.leader < 0 {
		return nil, kerr.LeaderNotAvailable
	}
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.Partition, partition.FetchOffset, partition.PartitionMaxBytes = r.partition, int64(offset), fetchBytes
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.SessionEpoch, req.MinBytes, req.MaxBytes, req.MaxWaitMillis = -1, -1, 1, fetchBytes, int32(fetchWait.Milliseconds())
	req.Topics = []kmsg.FetchRequestTopic{{Topic: r.topic, TopicID: r.topicID, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	resp, err := req.RequestWith(ctx, r.cluster.Client.Broker(int(r.leader)))
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1 {
		if p := &resp.Topics[0].Partitions[0]; p.ErrorCode != 0 || len(p.RecordBatches) > 0 {
			return p.RecordBatches, kerr.ErrorForCode(p.ErrorCode)
		}
	}
	return nil, fmt.Errorf("broker %d returned no records", r.leader) // A quota or a slow read from tiered storage has this effect.
}
