package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// This file exports internals for the tests that need a broker. Those tests are in an external package, because the broker's test package imports
// this one.

// Admin returns the clients of c.
func (c *Cluster) Admin() (*kgo.Client, *kadm.Client) { return c.client, c.admin }

// Gap reports whether an offset range of partition 0 on broker 1 has no records.
func (c *Cluster) Gap(ctx context.Context, topic string, from, to int64, committed bool) (bool, error) {
	m, err := c.metadata(ctx)
	g := gap{topic: topic, id: m.Topics[topic].ID, from: from, to: to, committed: committed}
	return g.empty(ctx, c.client.Broker(1)), err
}

// ConsumeAfter resolves the end offsets of a read, calls between, and then reads.
func (c *Cluster) ConsumeAfter(ctx context.Context, o *Consume, between func(), each func(*kgo.FetchPartition, *kgo.Record) error) error {
	r := &reading{Consume: o, cluster: c, each: each, polled: func() error { return nil }, unknown: map[topicPartition]int{}}
	from, err := r.plan(ctx, c, o.Topics)
	if err != nil {
		return err
	}
	between()
	client, err := kgo.NewClient(c.access.options(kgo.ConsumePartitions(from))...)
	if err != nil {
		return err
	}
	defer client.Close()
	return r.poll(ctx, client)
}

// Again exports the retry loop.
func Again[T any](ctx context.Context, send func() (T, error)) (T, error) {
	return withRetry(ctx, send)
}

// DeleteEach exports deleteEach.
func DeleteEach(
	ctx context.Context, names []string, send func(context.Context, ...string) (kadm.DeleteGroupResponses, error),
) (kadm.DeleteGroupResponses, error) {
	return deleteEach(ctx, names, send)
}
