package admin

import (
	"context"
	"time"

	"kvorum/admin/topics"
	"kvorum/admin/undelete"
)

// Topics has the functions of [kvorum/admin/topics] as methods.
type Topics struct {
	cluster *Cluster
}

// Topics returns the methods for the cluster's topics.
func (c *Cluster) Topics() *Topics { return &Topics{c} }

// Close does nothing, because Topics uses the connections of its Cluster.
func (t *Topics) Close() {}

// Topic describes a topic. See [topics.Topic].
type Topic = topics.Topic

// Partition is one partition of a Topic. See [topics.Partition].
type Partition = topics.Partition

// NewTopic specifies a topic to create. See [topics.NewTopic].
type NewTopic = topics.NewTopic

// Create creates topics. See [topics.Create].
func (t *Topics) Create(ctx context.Context, list []NewTopic, dryRun bool) error {
	return topics.Create(ctx, t.cluster, list, dryRun)
}

// Delete deletes topics. See [topics.Delete].
func (t *Topics) Delete(ctx context.Context, names []string) error {
	return topics.Delete(ctx, t.cluster, names)
}

// AddPartitions increases a topic's partition count to total. See [topics.AddPartitions].
func (t *Topics) AddPartitions(ctx context.Context, name string, total int32, dryRun bool) error {
	return topics.AddPartitions(ctx, t.cluster, name, total, dryRun)
}

// AlterConfigs sets and removes configs of a topic. See [topics.AlterConfigs].
func (t *Topics) AlterConfigs(ctx context.Context, name string, set map[string]string, remove []string, dryRun bool) error {
	return topics.AlterConfigs(ctx, t.cluster, name, set, remove, dryRun)
}

// List returns all topics, sorted by name. See [topics.List].
func (t *Topics) List(ctx context.Context, internal bool) ([]Topic, error) {
	return topics.List(ctx, t.cluster, internal)
}

// Describe returns the named topics with the configs that are set on them. See [topics.Describe].
func (t *Topics) Describe(ctx context.Context, names []string) ([]Topic, error) {
	return topics.Describe(ctx, t.cluster, names)
}

// ConfigChanges returns the changes that AlterConfigs would make to a topic. See [topics.ConfigChanges].
func (t *Topics) ConfigChanges(ctx context.Context, topic string, set map[string]string, remove []string) ([]ConfigChange, error) {
	return topics.ConfigChanges(ctx, t.cluster, topic, set, remove)
}

// ReplicaSize is the size and lag of one replica. See [topics.ReplicaSize].
type ReplicaSize = topics.ReplicaSize

// Sizes returns the size of each replica of the topics, sorted by topic, partition and broker. See [topics.Sizes].
func (t *Topics) Sizes(ctx context.Context, list []Topic) []ReplicaSize {
	return topics.Sizes(ctx, t.cluster, list)
}

// Configs returns all effective configs of a topic, including inherited ones, sorted by name. See [topics.Configs].
func (t *Topics) Configs(ctx context.Context, name string) ([]BrokerConfig, error) {
	return topics.Configs(ctx, t.cluster, name)
}

// ConfigValues returns the effective values of the given configs, or of all configs if there are no keys, by topic and config name. See
// [topics.ConfigValues].
func (t *Topics) ConfigValues(ctx context.Context, list []string, keys ...string) (map[string]map[string]string, error) {
	return topics.ConfigValues(ctx, t.cluster, list, keys...)
}

// Metadata returns a topic's partitions without its configs. See [topics.Metadata].
func (t *Topics) Metadata(ctx context.Context, name string) (Topic, error) {
	return topics.Metadata(ctx, t.cluster, name)
}

// TopicNames is a list of topic names and patterns. See [topics.Names].
type TopicNames = topics.Names

// ParseTopicNames parses topic names and glob patterns with * and ?. See [topics.ParseNames].
func ParseTopicNames(words []string, regex bool) (TopicNames, error) {
	return topics.ParseNames(words, regex)
}

// Find returns the cluster's topics that match names, as TopicNames.Select does. See [topics.Find].
func (t *Topics) Find(ctx context.Context, names TopicNames) ([]Topic, error) {
	return topics.Find(ctx, t.cluster, names)
}

// Offsets sets Start and End for the partitions of topics. See [topics.Offsets].
func (t *Topics) Offsets(ctx context.Context, list []Topic) {
	topics.Offsets(ctx, t.cluster, list)
}

// Tiering describes the local and remote tiers of a partition. See [topics.Tiering].
type Tiering = topics.Tiering

// Tiers sets Tiering for the partitions of the topics whose Configs enable tiered storage. See [topics.Tiers].
func (t *Topics) Tiers(ctx context.Context, list []Topic) { topics.Tiers(ctx, t.cluster, list) }

// Restorable indicates whether a topic can be restored after it is deleted. See [undelete.Restorable].
type Restorable = undelete.Restorable

// The values are ordered from the worst to the best outcome.
const (
	NotRestorable   Restorable = undelete.NotRestorable
	MaybeRestorable            = undelete.MaybeRestorable
	FullyRestorable            = undelete.FullyRestorable
)

// RestoreForecast predicts whether RestoreTopic can restore a topic that is deleted now. See [undelete.RestoreForecast].
type RestoreForecast = undelete.RestoreForecast

// ForecastRestore predicts, for each of the topics that exists, whether it could be restored if it were deleted now. See [undelete.ForecastRestore].
func (t *Topics) ForecastRestore(ctx context.Context, names []string) map[string]RestoreForecast {
	return undelete.ForecastRestore(ctx, t.cluster, names)
}

// DeletedTopic is a deleted topic whose logs the brokers still retain. See [undelete.DeletedTopic].
type DeletedTopic = undelete.DeletedTopic

// DeletedTopics returns the deleted topics that can be restored, sorted by name. See [undelete.DeletedTopics].
func (a Access) DeletedTopics(ctx context.Context) ([]*DeletedTopic, error) {
	return undelete.DeletedTopics(ctx, a)
}

// PlanPurge returns the topic that PurgeTopic would remove. See [undelete.PlanPurge].
func (a Access) PlanPurge(ctx context.Context, nameOrID string) (*DeletedTopic, error) {
	return undelete.PlanPurge(ctx, a, nameOrID)
}

// PurgeTopic permanently removes a retained topic, given its name or ID, from the brokers. See [undelete.PurgeTopic].
func (a Access) PurgeTopic(ctx context.Context, nameOrID string) (*DeletedTopic, error) {
	return undelete.PurgeTopic(ctx, a, nameOrID)
}

// DeleteForGood is like Delete, but also purges the topics from the running brokers, so that they cannot be restored. See [undelete.DeleteForGood].
func (t *Topics) DeleteForGood(ctx context.Context, names []string) error {
	return undelete.DeleteForGood(ctx, t.cluster, names)
}

// KeptFor returns how long brokers retain deleted topics, or 0 if they retain none or do not report it.
//
// Deprecated: KeptFor reads one broker's config, and ignores disk space and the location of the replicas. Use ForecastRestore.
func (t *Topics) KeptFor(ctx context.Context) time.Duration {
	return undelete.KeptFor(ctx, t.cluster)
}

// Restoration holds the options for RestoreTopic. See [undelete.Restoration].
type Restoration = undelete.Restoration

// TransactionEnd is the outcome to apply to open transactions. See [undelete.TransactionEnd].
type TransactionEnd = undelete.TransactionEnd

// Outcomes for open transactions.
const (
	CommitOpen TransactionEnd = undelete.CommitOpen
	AbortOpen  TransactionEnd = undelete.AbortOpen
)

// RestoreTopic restores a deleted topic, given its name or ID. See [undelete.RestoreTopic].
func (a Access) RestoreTopic(ctx context.Context, nameOrID string, how Restoration) (*DeletedTopic, error) {
	return undelete.RestoreTopic(ctx, a, nameOrID, how)
}
