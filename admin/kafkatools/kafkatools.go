// Package kafkatools holds the operations that the compat commands need to behave like Apache Kafka's command-line tools. They share the implementation of
// the other packages below admin, but omit their safety checks.
//
// Unstable: this package is exported only for kvorum's own packages.
package kafkatools

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/admin/cluster"
	"kvorum/admin/groups"
	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawgroups"
	"kvorum/admin/internal/rawoffsets"
	"kvorum/admin/offsets"
	"kvorum/admin/reassign"
)

// Cluster is an admin.Cluster with additional operations.
type Cluster struct {
	*admin.Cluster
	conn *conn.Cluster
}

// NewCluster is like [admin.NewCluster].
func NewCluster(client *kgo.Client, a admin.Access) *Cluster {
	return &Cluster{admin.NewCluster(client, a), conn.Wrap(client, conn.Access{Timeout: a.Timeout, Security: a.Security})}
}

// ErrLookupDenied is the error of DeleteGroups for a group whose FindCoordinator request was not authorized.
var ErrLookupDenied = rawgroups.ErrLookupDenied

// BrokerMessage returns the broker's unedited message for the *kerr.Error that errors.As finds in err. It returns "" if the response had no message
// or the method does not retain it.
func BrokerMessage(err error) string { return brokererror.BrokerMessage(err) }

// AlterConfigs sets and removes configs of any resource, such as a group or a client metrics subscription. A broker's name is its ID, or "" for the
// cluster-wide defaults. If dryRun is set, AlterConfigs only validates the change.
func (c *Cluster) AlterConfigs(ctx context.Context, kind kmsg.ConfigResourceType, name string, set map[string]string, remove []string, dryRun bool) error {
	return cluster.AlterConfigs(ctx, c.conn, kind, name, set, remove, dryRun)
}

// ListOffsets returns each partition's first offset at or after a timestamp, or -1 if there is no such record. The timestamp is in Unix milliseconds,
// or is one of Kafka's special values, such as -2 for the start offset and -1 for the end offset.
func (c *Cluster) ListOffsets(ctx context.Context, partitions kadm.TopicsSet, timestamp int64) (map[string]map[int32]int64, error) {
	return rawoffsets.List(ctx, c.conn, partitions, timestamp)
}

// AtOffset returns the position of an absolute offset.
func AtOffset(offset int64) offsets.Position { return offsets.AtOffset(offset) }

// AtTime returns the position of the first record at or after t.
func AtTime(t time.Time) offsets.Position { return offsets.AtTime(t) }

// ResolveOffsets converts positions to offsets by the same rules as groups.PlanReset, but takes a position for each partition and queries only those
// partitions. pastEnd holds the partitions that resolved to the end offset because their timestamp is after the last record.
func (c *Cluster) ResolveOffsets(ctx context.Context, positions map[string]map[int32]offsets.Position) (
	found map[string]map[int32]int64, pastEnd kadm.TopicsSet, err error,
) {
	return rawoffsets.ResolveEach(ctx, c.conn, positions)
}

// AwaitFailover calls send, which sends requests to group or transaction coordinators. If a coordinator is unavailable, it calls send again until the
// coordinator returns or another broker takes over, for a limited time.
func AwaitFailover[T any](ctx context.Context, c *Cluster, send func(context.Context) (T, error)) (T, error) {
	return conn.AwaitFailover(ctx, c.conn, send)
}

// RequestCoordinator sends a read-only request to the broker with the given ID, for use within AwaitFailover.
func (c *Cluster) RequestCoordinator(ctx context.Context, id int32, req kmsg.Request) (kmsg.Response, error) {
	return conn.RequestCoordinator(ctx, c.conn.Client.Broker(int(id)), req)
}

// RequestAllCoordinators sends ListGroups or ListTransactions to every broker, with the retries of AwaitFailover. It fails unless all brokers respond.
func (c *Cluster) RequestAllCoordinators(ctx context.Context, req kmsg.Request) ([]kgo.ResponseShard, error) {
	return AwaitFailover(ctx, c, func(ctx context.Context) ([]kgo.ResponseShard, error) {
		shards := c.conn.Client.RequestSharded(ctx, req)
		for _, shard := range shards {
			if shard.Err != nil {
				return nil, shard.Err
			}
		}
		return shards, nil
	})
}

// FetchOffsets returns the OffsetFetch results for all partitions in which a group has committed offsets.
func (c *Cluster) FetchOffsets(ctx context.Context, group string) (kadm.OffsetResponses, error) {
	return rawgroups.FetchOffsets(ctx, c.conn, group)
}

// ConsumerGroups describes the groups among names that use the consumer protocol (KIP-848).
func (c *Cluster) ConsumerGroups(ctx context.Context, names ...string) (kadm.DescribedConsumerGroups, error) {
	return rawgroups.ConsumerGroups(ctx, c.conn, names)
}

// Lag describes classic and consumer groups with their lag. An error that affects only some groups is set in their results.
func (c *Cluster) Lag(ctx context.Context, names ...string) (kadm.DescribedGroupLags, error) {
	return rawgroups.Lags(ctx, c.conn, names)
}

// CommitOffsets commits the New offsets of a plan for a classic, consumer or streams group. Unlike groups.ResetOffsets, it neither looks up the group's
// type nor checks its current offsets.
func (c *Cluster) CommitOffsets(ctx context.Context, group string, plan []groups.Seek) error {
	return groups.CommitOffsets(ctx, c.conn, group, plan)
}

// ShareOffset is a share group's position in one partition. See [rawgroups.ShareOffset].
type ShareOffset = rawgroups.ShareOffset

// ShareOffsets returns the offsets of the partitions that a share group has started to consume. A group that does not exist has none.
func (c *Cluster) ShareOffsets(ctx context.Context, group string) ([]ShareOffset, error) {
	return rawgroups.ShareOffsets(ctx, c.conn, group)
}

// AlterShareOffsets is like CommitOffsets for a share group. It creates the group if necessary.
func (c *Cluster) AlterShareOffsets(ctx context.Context, group string, plan []groups.Seek) error {
	return groups.AlterShareOffsets(ctx, c.conn, group, plan)
}

// DeleteShareOffsets deletes a share group's offsets for whole topics. If only some deletions fail, the error is [failure.Failures], keyed by topic.
func (c *Cluster) DeleteShareOffsets(ctx context.Context, group string, topics ...string) error {
	return rawgroups.DeleteShareOffsets(ctx, c.conn, group, topics...)
}

// ReplaceThrottles throttles moves as Apache Kafka's kafka-reassign-partitions does. Unlike Throttle, it overwrites the topics' lists of throttled
// replicas, so moves must include the reassignments in progress. The throttles last until ClearThrottles or that tool removes them.
func (c *Cluster) ReplaceThrottles(ctx context.Context, moves []reassign.Move, bytesPerSecond int64) error {
	return reassign.ReplaceThrottles(ctx, c.conn, moves, bytesPerSecond)
}

// ThrottleLogDirs limits the rate at which brokers move replicas between their log directories. It skips brokers that are not live.
func (c *Cluster) ThrottleLogDirs(ctx context.Context, brokers []int32, bytesPerSecond int64) error {
	return reassign.ThrottleLogDirs(ctx, c.conn, brokers, bytesPerSecond)
}

// ClearThrottles removes all throttle rates from the live brokers, and the lists of throttled replicas from the given topics. Unlike Unthrottle, it
// removes them regardless of which tool or operator set them.
func (c *Cluster) ClearThrottles(ctx context.Context, topics []string) error {
	return reassign.ClearThrottles(ctx, c.conn, topics)
}

// SaveThrottles reads the throttles of the given topics and of the live brokers, and returns a function that restores them. It skips the topics and
// brokers whose configs it cannot read, so it does not require the DESCRIBE_CONFIGS permission.
func (c *Cluster) SaveThrottles(ctx context.Context, topics []string) (restore func(context.Context) error) {
	return reassign.SaveThrottles(ctx, c.conn, topics)
}
