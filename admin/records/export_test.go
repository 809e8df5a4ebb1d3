package records

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawfetch"
	"kvorum/admin/internal/topicpart"
)

// The tests that need a broker are in an external package, because kvorumtest imports this one.

// Gap reports whether an offset range of partition 0 on broker 1 has no records.
func Gap(ctx context.Context, c *conn.Cluster, topic string, from, to int64, committed bool) (bool, error) {
	m, err := c.Metadata(ctx)
	g := rawfetch.Gap{Topic: topic, ID: m.Topics[topic].ID, From: from, To: to, Committed: committed}
	return g.Empty(ctx, c.Client.Broker(1)), err
}

// ConsumeAfter resolves the end offsets of a read, calls between, and then reads.
func ConsumeAfter(ctx context.Context, c *conn.Cluster, o *Consume, between func(), each func(*kgo.FetchPartition, *kgo.Record) error) error {
	r := &reading{Consume: o, cluster: c, each: each, polled: func() error { return nil }, unknown: map[topicpart.Key]int{}}
	from, err := r.plan(ctx, c, o.Topics)
	if err != nil {
		return err
	}
	between()
	client, err := kgo.NewClient(c.Access.Options(kgo.ConsumePartitions(from))...)
	if err != nil {
		return err
	}
	defer client.Close()
	return r.poll(ctx, client)
}
