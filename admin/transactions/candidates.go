package transactions

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"kvorum/admin/internal/conn"
)

// candidates returns the partitions of the given topics. If no topic is given, it returns every partition that may have an open transaction.
func candidates(ctx context.Context, c *conn.Cluster, topics []string) (kadm.TopicsSet, error) {
	if len(topics) == 0 {
		return possiblyOpen(ctx, c)
	}
	m, err := c.Metadata(ctx, topics...)
	if err != nil {
		return nil, err
	}
	for _, name := range topics {
		if !m.Topics.Has(name) {
			return nil, conn.NoTopic(name)
		}
	}
	return m.Topics.TopicsSet(), nil
}

// possiblyOpen returns all partitions except those whose leader reports no open transaction. It sends one request to each leader and does not retry,
// which on a large cluster is several times faster than ListOpen. ListOpen then retries the partitions that failed, and reports their errors.
func possiblyOpen(ctx context.Context, c *conn.Cluster) (kadm.TopicsSet, error) {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	m, err := c.AllTopics(ctx)
	if err != nil {
		return nil, err
	}
	requests := requestsByLeader(m.Topics)
	leaders := slices.Collect(maps.Keys(requests))
	found := make([]kadm.TopicsSet, len(leaders))
	var group errgroup.Group
	group.SetLimit(conn.NodeConcurrency)
	for i, leader := range leaders {
		group.Go(func() error {
			found[i] = possiblyOpenOn(ctx, c, leader, requests[leader])
			return nil
		})
	}
	_ = group.Wait() // the goroutines return no errors
	all := kadm.TopicsSet{}
	for _, set := range found {
		set.Each(func(topic string, partition int32) { all.Add(topic, partition) })
	}
	return all, nil
}

// requestsByLeader returns the request for the partitions of each leader. The partitions without a leader have the key -1.
func requestsByLeader(topics []kmsg.MetadataResponseTopic) map[int32]*kmsg.DescribeProducersRequest {
	requests := map[int32]*kmsg.DescribeProducersRequest{}
	for i := range topics {
		name := conn.OrEmpty(topics[i].Topic)
		for j := range topics[i].Partitions {
			p := &topics[i].Partitions[j]
			req := requests[p.Leader]
			if req == nil {
				req = kmsg.NewPtrDescribeProducersRequest()
				requests[p.Leader] = req
			}
			if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != name {
				req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: name})
			}
			last := &req.Topics[len(req.Topics)-1]
			last.Partitions = append(last.Partitions, p.Partition)
		}
	}
	return requests
}

// possiblyOpenOn returns the partitions of req that have an open transaction or an error. If the leader does not respond, it returns all of them.
func possiblyOpenOn(ctx context.Context, c *conn.Cluster, leader int32, req *kmsg.DescribeProducersRequest) (set kadm.TopicsSet) {
	ctx, cancel := context.WithTimeout(ctx, conn.ResponseTimeout)
	defer cancel()
	var resp *kmsg.DescribeProducersResponse
	if leader >= 0 {
		resp, _ = req.RequestWith(ctx, c.Client.Broker(int(leader))) // ListOpen reports the error if it persists.
	}
	if resp == nil {
		for _, t := range req.Topics {
			set.Add(t.Topic, t.Partitions...)
		}
		return set
	}
	open := func(p kmsg.DescribeProducersResponseTopicPartitionActiveProducer) bool {
		return p.CurrentTxnStartOffset >= 0
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 || slices.ContainsFunc(p.ActiveProducers, open) {
				set.Add(t.Topic, p.Partition)
			}
		}
	}
	return set
}
