package topics

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawoffsets"
	"kvorum/admin/internal/topicpart"
	"kvorum/internal/clock"
)

// leaderPartitions holds the partitions of one leader, by topic.
type leaderPartitions = map[string]map[int32]*Partition

// Offsets sets Start and End for the partitions of topics. They stay nil for a partition that has no leader or whose leader does not respond in time.
func Offsets(ctx context.Context, cl connection.Cluster, topics []Topic) {
	c := conn.Of(cl)
	byLeader := map[int32]leaderPartitions{}
	for i := range topics {
		for j := range topics[i].Partitions {
			p := &topics[i].Partitions[j]
			if p.Leader < 0 {
				continue
			}
			if byLeader[p.Leader] == nil {
				byLeader[p.Leader] = leaderPartitions{}
			}
			topicpart.Put(byLeader[p.Leader], topics[i].Name, p.ID, p)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, min(conn.ResponseTimeout, c.Access.Timeout))
	defer cancel()
	var all errgroup.Group
	for leader, of := range byLeader {
		broker := c.Client.Broker(int(leader))
		all.Go(func() error {
			listOffsets(ctx, broker, of, rawoffsets.EarliestTimestamp, func(p *Partition, offset int64) { p.Start = &offset })
			listOffsets(ctx, broker, of, rawoffsets.LatestTimestamp, func(p *Partition, offset int64) { p.End = &offset })
			return nil
		})
	}
	_ = all.Wait() // the goroutines return no errors
}

// listOffsets fetches one offset for each partition of a leader. For up to a second, it retries partitions that the broker does not lead yet or whose
// high watermark it does not know until its followers have fetched.
func listOffsets(ctx context.Context, leader *kgo.Broker, of leaderPartitions, timestamp int64, found func(*Partition, int64)) {
	for range 20 {
		if of = requestOffsets(ctx, leader, of, timestamp, found); len(of) == 0 || !clock.Sleep(ctx, 50*time.Millisecond) {
			return
		}
	}
}

// requestOffsets sends one ListOffsets request and returns the partitions to retry.
func requestOffsets(ctx context.Context, leader *kgo.Broker, of leaderPartitions, timestamp int64, found func(*Partition, int64)) leaderPartitions {
	req := kmsg.NewPtrListOffsetsRequest()
	for name, partitions := range of {
		topic := kmsg.NewListOffsetsRequestTopic()
		topic.Topic = name
		for id := range partitions {
			one := kmsg.NewListOffsetsRequestTopicPartition()
			one.Partition, one.Timestamp = id, timestamp
			topic.Partitions = append(topic.Partitions, one)
		}
		req.Topics = append(req.Topics, topic)
	}
	resp, err := leader.Request(ctx, req)
	if err != nil {
		return nil
	}
	retry := leaderPartitions{}
	for _, topic := range resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, result := range topic.Partitions {
			switch p := of[topic.Topic][result.Partition]; {
			case p == nil:
			case result.ErrorCode == 0 && result.Offset >= 0:
				found(p, result.Offset)
			case kerr.IsRetriable(kerr.ErrorForCode(result.ErrorCode)):
				topicpart.Put(retry, topic.Topic, p.ID, p)
			}
		}
	}
	return retry
}
