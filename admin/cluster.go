package admin

import (
	"context"

	"kvorum/admin/cluster"
)

// Behind identifies a broker that may not have applied a change yet, and the reason. See [cluster.Behind].
type Behind = cluster.Behind

// AwaitApplied waits until the brokers have applied all committed metadata changes, and returns the brokers that did not in time. See
// [cluster.AwaitApplied].
func (c *Cluster) AwaitApplied(ctx context.Context) ([]Behind, error) {
	return cluster.AwaitApplied(ctx, c)
}

// BrokerState combines two observations: whether the broker responds to a request, and whether the controller has fenced it. See [cluster.BrokerState].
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

// Brokers returns all registered brokers, sorted by ID, and probes each one for its state. See [cluster.Brokers].
func (c *Cluster) Brokers(ctx context.Context) ([]BrokerInfo, error) {
	return cluster.Brokers(ctx, c)
}

// Answers reports whether the broker with the given ID is registered and responds. See [cluster.Responds].
func (c *Cluster) Answers(ctx context.Context, id int32) (bool, error) {
	return cluster.Responds(ctx, c, id)
}

// ClusterInfo is a summary of a cluster. See [cluster.Info].
type ClusterInfo = cluster.Info

// Feature is a finalized feature level and the range of levels that the broker supports. See [cluster.Feature].
type Feature = cluster.Feature

// Info returns a summary of the cluster and its brokers. See [cluster.Describe].
func (c *Cluster) Info(ctx context.Context) (*ClusterInfo, error) {
	return cluster.Describe(ctx, c)
}

// BrokerConfig is a config of one broker, or a cluster-wide default. See [cluster.BrokerConfig].
type BrokerConfig = cluster.BrokerConfig

// BrokerConfigs returns the configs of a broker, or the cluster-wide defaults if broker is negative. See [cluster.BrokerConfigs].
func (c *Cluster) BrokerConfigs(ctx context.Context, broker int32) ([]BrokerConfig, error) {
	return cluster.BrokerConfigs(ctx, c, broker)
}

// AlterBrokerConfigs sets and removes configs of a broker, or cluster-wide defaults if broker is negative. See [cluster.AlterBrokerConfigs].
func (c *Cluster) AlterBrokerConfigs(ctx context.Context, broker int32, set map[string]string, remove []string, dryRun bool) error {
	return cluster.AlterBrokerConfigs(ctx, c, broker, set, remove, dryRun)
}

// ConfigChange holds the value of a config before and after a change. See [cluster.ConfigChange].
type ConfigChange = cluster.ConfigChange

// BrokerConfigChanges returns the changes that AlterBrokerConfigs would make. See [cluster.BrokerConfigChanges].
func (c *Cluster) BrokerConfigChanges(ctx context.Context, broker int32, set map[string]string, remove []string) ([]ConfigChange, error) {
	return cluster.BrokerConfigChanges(ctx, c, broker, set, remove)
}

// LogDir describes one log directory of a broker. See [cluster.LogDir].
type LogDir = cluster.LogDir

// LogDirTopic is a topic's disk usage in one directory. See [cluster.LogDirTopic].
type LogDirTopic = cluster.LogDirTopic

// LogDirs describes the log directories of the wanted brokers, or of all registered brokers if wanted is empty. See [cluster.LogDirs].
func (c *Cluster) LogDirs(ctx context.Context, wanted []int32) ([]LogDir, error) {
	return cluster.LogDirs(ctx, c, wanted)
}

// Unregister removes the registration of a permanently removed broker. See [cluster.Unregister].
func (c *Cluster) Unregister(ctx context.Context, id int32, dryRun bool) error {
	return cluster.Unregister(ctx, c, id, dryRun)
}
