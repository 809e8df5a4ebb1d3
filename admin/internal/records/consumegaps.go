package records

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// gapCheckDelay is how long a bounded read waits for records before it checks whether any remain before the end offsets. It affects only the timing of
// that check.
const gapCheckDelay = 300 * time.Millisecond

// fetch polls for records. quiet reports whether a bounded read received none within gapCheckDelay.
func (r *reading) fetch(ctx context.Context, client *kgo.Client) (fetches kgo.Fetches, quiet bool) {
	if !r.bounded {
		return client.PollRecords(ctx, 1000), false
	}
	waiting, cancel := context.WithTimeout(ctx, gapCheckDelay)
	defer cancel()
	fetches = client.PollRecords(waiting, 1000)
	return fetches, waiting.Err() != nil && fetches.NumRecords() == 0
}

// skipGaps finishes the partitions that have no record between the current position and the end offset. Compaction can leave such a gap, and the
// client skips it without notifying the caller.
func (r *reading) skipGaps(ctx context.Context, client *kgo.Client) error {
	within, cancel := r.cluster.Within(ctx)
	defer cancel()
	m, err := r.cluster.Admin.Metadata(within, slices.Collect(maps.Keys(r.ends))...)
	if err != nil {
		return fmt.Errorf("find partition leaders: %w", err)
	}
	start, err := r.cluster.Admin.ListStartOffsets(within, slices.Collect(maps.Keys(r.ends))...)
	if err != nil {
		return fmt.Errorf("list start offsets: %w", err)
	}
	for _, topic := range slices.Sorted(maps.Keys(r.ends)) {
		t := m.Topics[topic]
		for _, partition := range slices.Sorted(maps.Keys(r.ends[topic])) {
			leader := t.Partitions[partition].Leader
			first, _ := start.Lookup(topic, partition)
			if leader < 0 || first.Err != nil {
				continue // check again once the partition has a leader
			}
			// Records below the log start offset were deleted after the read started.
			g := gap{topic: topic, id: t.ID, partition: partition, from: max(r.next[topic][partition], first.Offset),
				to: r.ends[topic][partition], committed: r.ReadCommitted}
			if !g.empty(within, client.Broker(int(leader))) {
				continue
			}
			if err := r.ended(topic, partition); err != nil {
				return err
			}
		}
	}
	return nil
}

// gap is an offset range [from, to) that may contain no records.
type gap struct {
	topic     string
	id        [16]byte
	partition int32
	from, to  int64
	committed bool
}

// gapBytes limits the size of one fetch. A response contains at least one complete batch.
const gapBytes = 1 << 20

// empty reports whether the gap contains no record that a consumer would receive. It returns false if in doubt, because the check is repeated.
func (g *gap) empty(ctx context.Context, leader *kgo.Broker) bool {
	for at := g.from; at < g.to; {
		p := fetchPartition(ctx, leader, g.request(at))
		if p == nil || p.ErrorCode != 0 {
			return false
		}
		got, next := g.records(at, p)
		if got.Err != nil || next <= at {
			return false
		}
		if len(got.Records) > 0 {
			return got.Records[0].Offset >= g.to
		}
		at = next
	}
	return true
}

// fetchPartition sends a fetch request for one partition. It returns nil if the request fails or the response lacks the partition.
func fetchPartition(ctx context.Context, leader *kgo.Broker, req *kmsg.FetchRequest) *kmsg.FetchResponseTopicPartition {
	resp, err := leader.RetriableRequest(ctx, req)
	if err != nil {
		return nil
	}
	fetched := resp.(*kmsg.FetchResponse)
	if fetched.ErrorCode != 0 || len(fetched.Topics) != 1 || len(fetched.Topics[0].Partitions) != 1 {
		return nil
	}
	return &fetched.Topics[0].Partitions[0]
}

// records decodes the records of a response from offset at, including control records, and returns them with the next offset.
func (g *gap) records(at int64, p *kmsg.FetchResponseTopicPartition) (kgo.FetchPartition, int64) {
	isolation := kgo.ReadUncommitted()
	if g.committed {
		isolation = kgo.ReadCommitted()
	}
	return kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{
		KeepControlRecords: true, Offset: at, IsolationLevel: isolation, Topic: g.topic, Partition: g.partition,
	}, p, kgo.DefaultDecompressor(), nil)
}

func (g *gap) request(at int64) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.SessionEpoch = 0, 0, gapBytes, -1 // no fetch session
	if g.committed {
		req.IsolationLevel = 1
	}
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic, topic.TopicID = g.topic, g.id
	one := kmsg.NewFetchRequestTopicPartition()
	one.Partition, one.FetchOffset, one.PartitionMaxBytes = g.partition, at, gapBytes
	topic.Partitions = append(topic.Partitions, one)
	req.Topics = append(req.Topics, topic)
	return req
}
