package topics

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/listoffsets"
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
			listOffsets(ctx, broker, of, listoffsets.Earliest, func(p *Partition, offset int64) { p.Start = &offset })
			listOffsets(ctx, broker, of, listoffsets.Latest, func(p *Partition, offset int64) { p.End = &offset })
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
	var req listoffsets.Request
	for name, partitions := range of {
		for id := range partitions {
			req.Add(topicpart.Typed(name, id), kafka.NoEpoch, timestamp)
		}
	}
	results, _ := req.Send(ctx, leader.Request) // A leader that does not respond is not retried.
	retry := leaderPartitions{}
	for tp, r := range results {
		if p := of[tp.Topic][int32(tp.Partition)]; r.Found() {
			found(p, int64(r.Offset))
		} else if kerr.IsRetriable(kerr.ErrorForCode(int16(r.Code))) {
			topicpart.Put(retry, tp.Topic, p.ID, p)
		}
	}
	return retry
}
