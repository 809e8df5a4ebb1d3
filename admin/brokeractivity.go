package admin

import (
	"context"
	"time"

	"kvorum/admin/cluster"
)

// BrokerActivity is a broker with its replica counts and its recent traffic. See [cluster.BrokerActivity].
type BrokerActivity = cluster.BrokerActivity

// TopicActivity counts the recent records in one broker's replicas of a topic. See [cluster.TopicActivity].
type TopicActivity = cluster.TopicActivity

// BrokerActivity returns the wanted brokers, or all registered brokers if wanted is empty, with the records written to their replicas since a time. See
// [cluster.Activity].
func (c *Cluster) BrokerActivity(ctx context.Context, since time.Time, wanted ...int32) ([]BrokerActivity, error) {
	return cluster.Activity(ctx, c, since, wanted...)
}
