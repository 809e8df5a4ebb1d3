package admin

import (
	"context"

	"kvorum/admin/internal/cluster"
)

// Behind identifies a broker that may not have applied a change yet, and the reason. See [cluster.Behind].
type Behind = cluster.Behind

// AwaitApplied waits until the brokers have applied all committed metadata changes, and returns the brokers that did not in time. Those brokers may,
// for example, still authenticate a deleted user. Brokers that are not running are not returned.
//
// Only kvorum brokers report their progress, and the caller needs permission to read broker configs to recognize them. If no broker is recognized,
// AwaitApplied returns nil without waiting.
func (c *Cluster) AwaitApplied(ctx context.Context) ([]Behind, error) {
	return cluster.AwaitApplied(ctx, c.conn)
}

// BrokerState combines two observations: whether the broker responds to a request, and whether the controller has fenced it. Neither is sufficient
// alone. The controller does not yet know about a broker that has just failed, and without an active controller the other brokers keep listing it.
type BrokerState = cluster.BrokerState

// Broker states.
const (
	BrokerUp     BrokerState = cluster.BrokerUp
	BrokerSilent BrokerState = cluster.BrokerSilent // unresponsive but not fenced, so it still leads partitions
	BrokerFenced BrokerState = cluster.BrokerFenced // responds, but is starting or waiting for a controller
	BrokerDown   BrokerState = cluster.BrokerDown   // fenced and unresponsive
)

// BrokerInfo describes a registered broker. See [cluster.BrokerInfo].
type BrokerInfo = cluster.BrokerInfo

// Brokers returns all registered brokers, sorted by ID, and probes each one for its state. Apache Kafka before 4.0 does not list fenced brokers.
func (c *Cluster) Brokers(ctx context.Context) ([]BrokerInfo, error) {
	return cluster.Brokers(ctx, c.conn)
}

// Answers reports whether the broker with the given ID is registered and responds.
func (c *Cluster) Answers(ctx context.Context, id int32) (bool, error) {
	return cluster.Responds(ctx, c.conn, id)
}

// ClusterInfo is a summary of a cluster. See [cluster.Info].
type ClusterInfo = cluster.Info

// Feature is a finalized feature level and the range of levels that the broker supports. See [cluster.Feature].
type Feature = cluster.Feature

// Info returns a summary of the cluster and its brokers.
func (c *Cluster) Info(ctx context.Context) (*ClusterInfo, error) {
	return cluster.Describe(ctx, c.conn)
}

// BrokerConfig is a config of one broker, or a cluster-wide default. See [cluster.BrokerConfig].
type BrokerConfig = cluster.BrokerConfig

// BrokerConfigs returns the configs of a broker, or the cluster-wide defaults if broker is negative.
func (c *Cluster) BrokerConfigs(ctx context.Context, broker int32) ([]BrokerConfig, error) {
	return cluster.BrokerConfigs(ctx, c.conn, broker)
}

// AlterBrokerConfigs sets and removes configs of a broker, or cluster-wide defaults if broker is negative. If dryRun is set, it only validates the
// change.
func (c *Cluster) AlterBrokerConfigs(ctx context.Context, broker int32, set map[string]string, remove []string, dryRun bool) error {
	return cluster.AlterBrokerConfigs(ctx, c.conn, broker, set, remove, dryRun)
}

// ConfigChange holds the value of a config before and after a change. Old or New is nil if the config is unset and has no default, as with
// cluster-wide broker configs. Both are "(hidden)" for a sensitive config. See [cluster.ConfigChange].
type ConfigChange = cluster.ConfigChange

// BrokerConfigChanges returns the changes that AlterBrokerConfigs would make.
func (c *Cluster) BrokerConfigChanges(ctx context.Context, broker int32, set map[string]string, remove []string) ([]ConfigChange, error) {
	return cluster.BrokerConfigChanges(ctx, c.conn, broker, set, remove)
}

// LogDir describes one log directory of a broker. If Error is set and Dir is empty, the broker did not report its directories. See [cluster.LogDir].
type LogDir = cluster.LogDir

// LogDirTopic is a topic's disk usage in one directory. See [cluster.LogDirTopic].
type LogDirTopic = cluster.LogDirTopic

// LogDirs describes the log directories of the wanted brokers, or of all registered brokers if wanted is empty. A broker that does not respond
// appears in the result with its error.
func (c *Cluster) LogDirs(ctx context.Context, wanted []int32) ([]LogDir, error) {
	return cluster.LogDirs(ctx, c.conn, wanted)
}

// Unregister removes the registration of a permanently removed broker. If dryRun is set, it only checks the preconditions. It fails if the broker
// responds, because the broker would register again, and if the broker still has replicas.
func (c *Cluster) Unregister(ctx context.Context, id int32, dryRun bool) error {
	return cluster.Unregister(ctx, c.conn, id, dryRun)
}
