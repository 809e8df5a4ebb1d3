package admin

import (
	"context"
	"time"

	"kvorum/admin/internal/topics"
	"kvorum/admin/internal/undelete"
)

// Topics administers the topics of a cluster through its brokers.
type Topics struct {
	client *topics.Client
}

// Topics returns a client for the cluster's topics. The caller must Close it.
func (c *Cluster) Topics() *Topics { return &Topics{client: topics.NewClient(c.conn)} }

// Close closes the client's connections.
func (t *Topics) Close() { t.client.Close() }

// Topic describes a topic. See [topics.Topic].
type Topic = topics.Topic

// Partition is one partition of a Topic. Leader is -1 if it has none. See [topics.Partition].
type Partition = topics.Partition

// NewTopic specifies a topic to create. Set Partitions or ReplicationFactor to -1 for the cluster's default. See [topics.NewTopic].
type NewTopic = topics.NewTopic

// Create creates topics. If dryRun is set, it only validates them. If only some topics are rejected, the error is Failures.
func (t *Topics) Create(ctx context.Context, topics []NewTopic, dryRun bool) error {
	return t.client.Create(ctx, topics, dryRun)
}

// Delete deletes topics. RestoreTopic can undo a deletion while the brokers retain the topic. If only some deletions fail, the error is Failures.
func (t *Topics) Delete(ctx context.Context, names []string) error {
	return t.client.Delete(ctx, names)
}

// AddPartitions increases a topic's partition count to total. If dryRun is set, it only validates the change.
func (t *Topics) AddPartitions(ctx context.Context, name string, total int32, dryRun bool) error {
	return t.client.AddPartitions(ctx, name, total, dryRun)
}

// AlterConfigs sets and removes configs of a topic. If dryRun is set, it only validates the change.
func (t *Topics) AlterConfigs(ctx context.Context, name string, set map[string]string, remove []string, dryRun bool) error {
	return t.client.AlterConfigs(ctx, name, set, remove, dryRun)
}

// List returns all topics, sorted by name. It includes internal topics only if internal is set.
func (t *Topics) List(ctx context.Context, internal bool) ([]Topic, error) {
	return t.client.List(ctx, internal)
}

// Describe returns the named topics with the configs that are set on them. If some topics do not exist, it returns the others together with Failures.
func (t *Topics) Describe(ctx context.Context, names []string) ([]Topic, error) {
	return t.client.Describe(ctx, names)
}

// ConfigChanges returns the changes that AlterConfigs would make to a topic.
func (t *Topics) ConfigChanges(ctx context.Context, topic string, set map[string]string, remove []string) ([]ConfigChange, error) {
	return t.client.ConfigChanges(ctx, topic, set, remove)
}

// ReplicaSize is the size and lag of one replica. See [topics.ReplicaSize].
type ReplicaSize = topics.ReplicaSize

// Sizes returns the size of each replica of the topics, sorted by topic, partition and broker. It omits the replicas of brokers that do not respond
// in time, and future replicas that are being copied to another log directory.
func (t *Topics) Sizes(ctx context.Context, topics []Topic) []ReplicaSize {
	return t.client.Sizes(ctx, topics)
}

// Configs returns all effective configs of a topic, including inherited ones, sorted by name. Configs that are set on the topic have the Source
// DYNAMIC_TOPIC_CONFIG.
func (t *Topics) Configs(ctx context.Context, name string) ([]BrokerConfig, error) {
	return t.client.Configs(ctx, name)
}

// ConfigValues returns the effective values of the given configs, or of all configs if there are no keys, by topic and config name. It sends one request
// per 1,000 topics, and omits the topics that do not exist or whose configs the principal may not describe.
func (t *Topics) ConfigValues(ctx context.Context, topics []string, keys ...string) (map[string]map[string]string, error) {
	return t.client.ConfigValues(ctx, topics, keys...)
}

// Metadata returns a topic's partitions without its configs. Unlike Describe, it does not require the DESCRIBE_CONFIGS permission.
func (t *Topics) Metadata(ctx context.Context, name string) (Topic, error) {
	return t.client.Metadata(ctx, name)
}

// TopicNames is a list of topic names and patterns. See [topics.Names].
type TopicNames = topics.Names

// ParseTopicNames parses topic names and glob patterns with * and ?. If regex is set, every word is a regular expression that must match a whole
// name.
func ParseTopicNames(words []string, regex bool) (TopicNames, error) {
	return topics.ParseNames(words, regex)
}

// Find returns the cluster's topics that match names, as TopicNames.Select does. Patterns do not match internal topics.
func (t *Topics) Find(ctx context.Context, names TopicNames) ([]Topic, error) {
	return t.client.Find(ctx, names)
}

// Offsets sets Start and End for the partitions of topics. They stay nil for a partition that has no leader or whose leader does not respond in time.
func (t *Topics) Offsets(ctx context.Context, topics []Topic) { t.client.Offsets(ctx, topics) }

// Tiering describes the local and remote tiers of a partition. See [topics.Tiering].
type Tiering = topics.Tiering

// Tiers sets Tiering for the partitions of the topics whose Configs enable tiered storage.
func (t *Topics) Tiers(ctx context.Context, topics []Topic) { t.client.Tiers(ctx, topics) }

// Restorable indicates whether a topic can be restored after it is deleted.
type Restorable = undelete.Restorable

// The values are ordered from the worst to the best outcome.
const (
	NotRestorable   Restorable = undelete.NotRestorable
	MaybeRestorable            = undelete.MaybeRestorable
	FullyRestorable            = undelete.FullyRestorable
)

// RestoreForecast predicts whether RestoreTopic can restore a topic that is deleted now. See [undelete.RestoreForecast].
type RestoreForecast = undelete.RestoreForecast

// ForecastRestore predicts, for each of the topics that exists, whether it could be restored if it were deleted now. That requires
// an in-sync replica of every partition on a broker that retains deleted topics and has the disk space for it. If a broker does not
// respond, or the principal may not describe it, the forecast is MaybeRestorable rather than an error.
func (t *Topics) ForecastRestore(ctx context.Context, names []string) map[string]RestoreForecast {
	return undelete.ForecastRestore(ctx, t.client, names)
}

// DeletedTopic is a deleted topic whose logs the brokers still retain. See [undelete.DeletedTopic].
type DeletedTopic = undelete.DeletedTopic

// DeletedTopics returns the deleted topics that can be restored, sorted by name.
func (a Access) DeletedTopics(ctx context.Context) ([]*DeletedTopic, error) {
	return undelete.DeletedTopics(ctx, a.internal())
}

// PlanPurge returns the topic that PurgeTopic would remove. If no broker retains the logs of a topic that is given by ID, only ID and Name are set, and
// Name is the ID.
func (a Access) PlanPurge(ctx context.Context, nameOrID string) (*DeletedTopic, error) {
	return undelete.PlanPurge(ctx, a.internal(), nameOrID)
}

// PurgeTopic permanently removes a retained topic, given its name or ID, from the brokers.
func (a Access) PurgeTopic(ctx context.Context, nameOrID string) (*DeletedTopic, error) {
	return undelete.PurgeTopic(ctx, a.internal(), nameOrID)
}

// DeleteForGood is like Delete, but also purges the topics from the running brokers, so that they cannot be restored.
func (t *Topics) DeleteForGood(ctx context.Context, names []string) error {
	return undelete.DeleteForGood(ctx, t.client, names)
}

// KeptFor returns how long brokers retain deleted topics, or 0 if they retain none or do not report it.
//
// Deprecated: KeptFor reads one broker's config, and ignores disk space and the location of the replicas. Use ForecastRestore.
func (t *Topics) KeptFor(ctx context.Context) time.Duration { return undelete.KeptFor(ctx, t.client) }

// Restoration holds the options for RestoreTopic. See [undelete.Restoration].
type Restoration = undelete.Restoration

// TransactionEnd is the outcome to apply to open transactions.
type TransactionEnd = undelete.TransactionEnd

// Outcomes for open transactions.
const (
	CommitOpen TransactionEnd = undelete.CommitOpen
	AbortOpen  TransactionEnd = undelete.AbortOpen
)

// RestoreTopic restores a deleted topic, given its name or ID. It may return the topic together with an error: the retained topic was then found, but
// restoring it or ending its open transactions failed.
func (a Access) RestoreTopic(ctx context.Context, nameOrID string, how Restoration) (*DeletedTopic, error) {
	return undelete.RestoreTopic(ctx, a.internal(), nameOrID, how)
}
