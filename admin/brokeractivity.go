package admin

import (
	"context"
	"time"

	"kvorum/admin/internal/cluster"
)

// BrokerActivity is a broker with its replica counts and its recent traffic. See [cluster.BrokerActivity].
type BrokerActivity = cluster.BrokerActivity

// TopicActivity counts the recent records in one broker's replicas of a topic. See [cluster.TopicActivity].
type TopicActivity = cluster.TopicActivity

// BrokerActivity returns the wanted brokers, or all registered brokers if wanted is empty, with the records written to their replicas since a time.
//
// The Kafka protocol has no traffic statistics, so BrokerActivity counts the offsets from the first record with a timestamp of at least since to the end
// of each partition. The count includes transaction markers, and can omit records that a producer sent with an earlier timestamp. It covers only
// the topics that the principal may describe.
func (c *Cluster) BrokerActivity(ctx context.Context, since time.Time, wanted ...int32) ([]BrokerActivity, error) {
	return cluster.Activity(ctx, c.conn, since, wanted)
}
