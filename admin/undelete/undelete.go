package undelete

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/advice"
	"kvorum/admin/cluster"
	"kvorum/admin/connection"
	"kvorum/admin/failure"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawconfigs"
	"kvorum/admin/topics"
	"kvorum/admin/transactions"
	"kvorum/broker/deletion"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol"
)

// DeletedTopic is a deleted topic whose logs the brokers still retain.
type DeletedTopic struct {
	Name       string        `json:"name"`
	ID         kafka.TopicID `json:"id"`
	Partitions int           `json:"partitions"`
	// LeftMs is the remaining time in which the topic can be restored, according to the broker that retains it for the shortest time.
	LeftMs int64 `json:"left_ms"`
	// Bytes is the total size of all retained replicas.
	Bytes int64 `json:"bytes"`
	// Transactions lists the partitions that had open transactions.
	Transactions []int `json:"open_transactions,omitempty"`
	// Incomplete lists the partitions for which no in-sync replica is retained.
	Incomplete []int `json:"incomplete,omitempty"`

	logs [][]retainedLog // by partition
}

type retainedLog struct {
	broker kafka.BrokerID
	deletion.RetainedLog
}

// end returns the log end offset, as far as the broker knew it. For a log that the broker had not opened since startup, that is the recovery point or
// the high watermark.
func (l *retainedLog) end() kafka.Offset { return max(l.LogEnd, l.RecoveryPoint, l.HighWatermark) }

// retainedTopics holds the brokers of a cluster and the deleted topics that they retain.
type retainedTopics struct {
	access     conn.Access
	registered []kafka.BrokerID
	addresses  []string // addresses of the kvorum brokers that responded
	responded  []kafka.BrokerID
	unknown    []int32 // the brokers that did not respond, and may retain more
	fenced     []int32 // the brokers that responded, but may have outdated metadata
	topics     []*DeletedTopic
}

// DeletedTopics returns the deleted topics that can be restored, sorted by name.
func DeletedTopics(ctx context.Context, a connection.Access) ([]*DeletedTopic, error) {
	k, err := queryRetained(ctx, a.Internal(), protocol.DeletedTopicsQuery{Do: protocol.ListDeleted}, "")
	if err != nil {
		return nil, err
	}
	return k.topics, nil
}

// PlanPurge returns the topic that PurgeTopic would remove. If no broker retains the logs of a topic that is given by ID, only ID and Name are set, and
// Name is the ID.
func PlanPurge(ctx context.Context, access connection.Access, nameOrID string) (*DeletedTopic, error) {
	a := access.Internal()
	k, err := queryRetained(ctx, a, protocol.DeletedTopicsQuery{Do: protocol.ListDeleted}, "")
	if err != nil {
		return nil, err
	}
	t, err := k.find(nameOrID)
	if err == nil && t.ID.String() != nameOrID {
		if err := k.checkNameIsUnique(ctx, t); err != nil {
			return nil, fmt.Errorf("specify the topic ID (%s), because more than one deleted topic may be named %s: %w", t.ID, nameOrID, err)
		}
	}
	if id, invalid := kafka.ParseUUID(nameOrID); err != nil && invalid == nil {
		t, err = unlistedTopic(ctx, a, id)
	}
	return t, err
}

// PurgeTopic permanently removes a retained topic, given its name or ID, from the brokers.
func PurgeTopic(ctx context.Context, a connection.Access, nameOrID string) (*DeletedTopic, error) {
	t, err := PlanPurge(ctx, a, nameOrID)
	if err != nil {
		return nil, err
	}
	responded, err := purge(ctx, a.Internal(), t.ID, t.Name)
	if err != nil {
		return nil, err
	}
	if left := t.retainedBy(responded); len(left) > 0 {
		return nil, fmt.Errorf("brokers %v did not respond and still retain their replicas: try again", left)
	}
	return t, nil
}

// unlistedTopic describes a deleted topic for which no broker retains a log. Such a topic can still have remote segments.
func unlistedTopic(ctx context.Context, a conn.Access, id kafka.TopicID) (*DeletedTopic, error) {
	c, err := conn.Connect(ctx, a)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	m, err := c.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	for _, t := range m.Topics {
		if kafka.TopicID(t.ID) == id {
			return nil, fmt.Errorf("the ID belongs to topic %s, which has not been deleted", t.Topic)
		}
	}
	return &DeletedTopic{Name: id.String(), ID: id}, nil
}

// purge returns the brokers that confirmed the purge.
func purge(ctx context.Context, a conn.Access, id kafka.TopicID, name string) ([]kafka.BrokerID, error) {
	k, err := queryRetained(ctx, a, protocol.DeletedTopicsQuery{Do: protocol.PurgeDeleted, TopicID: id}, name)
	if err != nil {
		return nil, err
	}
	return k.responded, nil
}

// retainedBy returns the brokers that retain logs of the topic, except those in without.
func (t *DeletedTopic) retainedBy(without []kafka.BrokerID) (brokers []kafka.BrokerID) {
	for _, logs := range t.logs {
		for _, l := range logs {
			if !slices.Contains(without, l.broker) && !slices.Contains(brokers, l.broker) {
				brokers = append(brokers, l.broker)
			}
		}
	}
	return brokers
}

// DeleteForGood is like Delete, but also purges the topics from the running brokers, so that they cannot be restored.
func DeleteForGood(ctx context.Context, cl connection.Cluster, names []string) error {
	c := conn.Of(cl)
	m, err := c.Metadata(ctx, names...)
	if err != nil {
		return err
	}
	deleted := topics.Delete(ctx, c, names)
	var failed failure.Failures
	if deleted != nil && !errors.As(deleted, &failed) {
		return deleted
	}
	for _, name := range names {
		if failed[name] != nil {
			continue
		}
		if _, err := purge(ctx, c.Access, kafka.TopicID(m.Topics[name].ID), name); errors.Is(err, noBrokerRetainsError{}) {
			break
		} else if err != nil {
			return fmt.Errorf("topic %s was deleted, but brokers may retain its records for a while: %w", name, err)
		}
	}
	return deleted
}

// KeptFor returns how long brokers retain deleted topics, or 0 if they retain none or do not report it.
//
// Deprecated: KeptFor reads one broker's config, and ignores disk space and the location of the replicas. Use ForecastRestore.
func KeptFor(ctx context.Context, c connection.Cluster) time.Duration {
	brokers, err := cluster.Registered(ctx, c)
	if err != nil || len(brokers) == 0 {
		return 0
	}
	configs := rawconfigs.ConfigsOf(ctx, conn.Of(c), brokers[0].ID, brokers[0].Address(), restoreWindowKey)
	ms, _ := strconv.ParseInt(configs[restoreWindowKey], 10, 64) // Apache Kafka has no such config
	return time.Duration(ms) * time.Millisecond
}

// Restoration holds the options for RestoreTopic.
type Restoration struct {
	// As is the name to restore the topic under; "" keeps its original name.
	As string
	// Replace atomically deletes an existing topic with that name.
	Replace bool
	// AcceptLoss uses the longest retained log of a partition if no in-sync replica is retained.
	AcceptLoss bool
	// Transactions specifies how to end the transactions that were open at deletion and that no coordinator will end. If it is empty, restoring a topic
	// with such transactions fails.
	Transactions TransactionEnd
	// DryRun only reports what would be restored.
	DryRun bool
}

// TransactionEnd is the outcome to apply to open transactions.
type TransactionEnd string

// Outcomes for open transactions.
const (
	CommitOpen TransactionEnd = "commit"
	AbortOpen  TransactionEnd = "abort"
)

// RestoreTopic restores a deleted topic, given its name or ID. It may return the topic together with an error: the retained topic was then found, but
// restoring it or ending its open transactions failed.
func RestoreTopic(ctx context.Context, a connection.Access, nameOrID string, how Restoration) (*DeletedTopic, error) {
	k, err := queryRetained(ctx, a.Internal(), protocol.DeletedTopicsQuery{Do: protocol.ListDeleted}, "")
	if err != nil {
		return nil, err
	}
	t, err := k.find(nameOrID)
	if err != nil {
		return nil, err
	}
	if how.As != "" && how.As != t.Name && t.tiered() {
		return nil, fmt.Errorf("a tiered topic cannot be renamed, because the keys of its remote segments contain its name: restore it as %s", t.Name)
	}
	if len(t.Transactions) > 0 && how.Transactions == "" {
		return nil, advice.Errorf(advice.EndTransactions,
			"partitions %v had open transactions when the topic was deleted, and their outcome is unknown", t.Transactions)
	}
	if !how.DryRun {
		if k, err = k.hold(ctx, t.ID); err == nil {
			t, err = k.find(t.ID.String())
		}
		if err != nil {
			return nil, err
		}
	}
	topic, err := k.restored(t, how.AcceptLoss, how.DryRun)
	if err != nil {
		return nil, err
	}
	topic.Name = cmp.Or(how.As, t.Name)
	return t, k.requestRestore(ctx, topic, how)
}

// tiered reports whether the topic used tiered storage when it was deleted.
func (t *DeletedTopic) tiered() bool {
	return slices.ContainsFunc(slices.Concat(t.logs...), func(l retainedLog) bool { return l.Tiered() })
}

// requestRestore requests the restore from the active controller.
func (k *retainedTopics) requestRestore(ctx context.Context, topic *protocol.RestoredTopic, how Restoration) error {
	c, err := conn.Connect(ctx, k.access)
	if err != nil {
		return err
	}
	defer c.Close()
	m, err := c.Metadata(ctx)
	if err != nil {
		return err
	}
	if err := claimName(topic, kafka.TopicID(m.Topics[topic.Name].ID), how.Replace); err != nil || how.DryRun {
		return err
	}
	if err := sendRestore(ctx, k.access, k.addresses[0], topic); err != nil {
		return err
	}
	return endOpen(ctx, c, topic.Name, how.Transactions)
}

// claimName makes a request replace the existing topic with its name, if there is one and the caller permits that.
func claimName(topic *protocol.RestoredTopic, existing kafka.TopicID, replace bool) error {
	if !existing.IsZero() && !replace {
		return advice.Errorf(advice.TakeName, "topic %s already exists", topic.Name)
	}
	topic.Replace = existing
	return nil
}

// sendRestore sends a RestoreTopic request to a broker, which forwards it to the active controller.
func sendRestore(ctx context.Context, a conn.Access, address string, topic *protocol.RestoredTopic) error {
	document, err := json.Marshal(topic)
	if err != nil {
		return err
	}
	resp, err := a.QueryNode(ctx, "broker", address, protocol.NewDocumentRequest(protocol.KeyRestoreTopic, topic.Name, document))
	if err != nil {
		return err
	}
	return conn.DocumentError(resp.(*protocol.DocumentResponse))
}

// endOpen ends the transactions in a restored topic that no coordinator knows.
func endOpen(ctx context.Context, c *conn.Cluster, topic string, end TransactionEnd) error {
	if end == "" {
		return nil
	}
	hanging, err := findHanging(ctx, c, topic)
	for _, t := range hanging {
		marker := t.Abort()
		marker.Commit = end == CommitOpen
		err = errors.Join(err, transactions.WriteMarker(ctx, c, marker))
	}
	if err != nil {
		return advice.Errorf(advice.FindHanging, "the topic was restored, but transactions in it may still be open: %w", err)
	}
	return nil
}

// findHanging returns the hanging transactions of a topic that was just restored. It retries while a broker has not applied the topic or its leaders.
func findHanging(ctx context.Context, c *conn.Cluster, topic string) ([]transactions.Hanging, error) {
	retrying, cancel := context.WithTimeout(ctx, retainedSyncTimeout)
	defer cancel()
	return conn.Retry(retrying, func() ([]transactions.Hanging, error) { return transactions.FindHanging(ctx, c, topic) },
		kerr.LeaderNotAvailable, kerr.NotLeaderForPartition, kerr.UnknownTopicOrPartition)
}

// retainedSyncTimeout is how long to wait for brokers to fsync the logs of a recently deleted topic.
const retainedSyncTimeout = 30 * time.Second

// hold prevents the brokers from removing a topic's retained logs, and waits until those logs are fsynced.
func (k *retainedTopics) hold(ctx context.Context, id kafka.TopicID) (*retainedTopics, error) {
	return awaitSynced(ctx, id, func() (*retainedTopics, error) {
		return queryRetained(ctx, k.access, protocol.DeletedTopicsQuery{Do: protocol.HoldDeleted, TopicID: id}, "")
	})
}

// awaitSynced repeats a query until it shows that all retained logs of a topic are fsynced. The timeout starts after the first query, which a hung broker can
// prolong, and which cannot show its own hold as durable.
func awaitSynced(ctx context.Context, id kafka.TopicID, query func() (*retainedTopics, error)) (*retainedTopics, error) {
	held, err := query()
	for deadline := time.Now().Add(retainedSyncTimeout); err == nil && !held.synced(id) && time.Now().Before(deadline); held, err = query() {
		if !clock.Sleep(ctx, holdPollInterval) {
			return nil, ctx.Err()
		}
	}
	return held, err
}

func (k *retainedTopics) synced(id kafka.TopicID) bool {
	return !slices.ContainsFunc(k.topics, func(t *DeletedTopic) bool {
		return t.ID == id && slices.ContainsFunc(slices.Concat(t.logs...), func(l retainedLog) bool { return !l.Synced })
	})
}

func (k *retainedTopics) find(nameOrID string) (found *DeletedTopic, err error) {
	for _, t := range k.topics {
		switch {
		case t.ID.String() == nameOrID:
			return t, nil
		case t.Name == nameOrID && found != nil:
			return nil, advice.Errorf(advice.ListDeleted, "more than one deleted topic is named %s: specify the topic ID", nameOrID)
		case t.Name == nameOrID:
			found = t
		}
	}
	if err := k.incomplete(); found == nil && err != nil {
		return nil, fmt.Errorf("cannot tell whether deleted topic %s is retained: %w", nameOrID, err)
	}
	if found == nil {
		return nil, advice.Errorf(advice.FindDeleted,
			"deleted topic %s not found on any broker: brokers retain a deleted topic for kvorum.topic.restore.window.ms, and only "+
				"while they have enough disk space; with an authorizer, the principal also needs DESCRIBE_CONFIGS on the topic", nameOrID)
	}
	return found, nil
}

// restored builds the restore request. A replica joins the ISR if it was in sync and its log is retained and fsynced. Other replicas start empty,
// including those on Apache Kafka brokers, which retain nothing. A dry run also accepts logs that are not fsynced yet.
func (k *retainedTopics) restored(t *DeletedTopic, acceptLoss, dryRun bool) (*protocol.RestoredTopic, error) {
	topic := &protocol.RestoredTopic{Name: t.Name, TopicID: t.ID}
	for i, logs := range t.logs {
		if len(logs) == 0 {
			return nil, advice.Errorf(advice.AdoptStrays, "no broker retains a log of partition %d", i)
		}
		latest := slices.MaxFunc(logs, func(a, b retainedLog) int { // Earlier releases do not record a reassignment.
			return cmp.Or(cmp.Compare(a.PartitionEpoch, b.PartitionEpoch), cmp.Compare(len(a.Removing), len(b.Removing)))
		})
		topic.Configs = latest.Configs
		p := protocol.RestoredPartition{LeaderEpoch: latest.LeaderEpoch, PartitionEpoch: latest.PartitionEpoch}
		for _, id := range latest.Replicas {
			if !slices.Contains(k.registered, id) {
				continue // unregistered since the deletion
			}
			var directory kafka.DirectoryID
			if at := slices.IndexFunc(logs, func(l retainedLog) bool { return l.broker == id }); at >= 0 {
				directory = logs[at].Directory
				if (logs[at].Synced || dryRun) && slices.Contains(latest.ISR, id) {
					p.ISR = append(p.ISR, id)
				}
			}
			p.Replicas, p.Directories = append(p.Replicas, id), append(p.Directories, directory)
		}
		if len(p.ISR) == 0 {
			longest := slices.MaxFunc(logs, func(a, b retainedLog) int { return cmp.Compare(a.end(), b.end()) })
			if !acceptLoss || !slices.Contains(p.Replicas, longest.broker) {
				return nil, advice.Errorf(advice.AcceptLoss, "no in-sync replica of partition %d is retained, so records may be missing", i)
			}
			p.ISR = []kafka.BrokerID{longest.broker}
		}
		if len(p.ISR) < len(p.Replicas) { // Only a change of the ISR completes a reassignment.
			p.Adding, p.Removing = resumedReassignment(&latest, k.registered)
		}
		topic.Partitions = append(topic.Partitions, p)
	}
	return topic, nil
}

// resumedReassignment returns the reassignment that the deletion interrupted. Without it, the partition would keep both its old and its new replicas. It
// is dropped if a target broker has been unregistered, because its completion would then lower the replication factor.
func resumedReassignment(l *retainedLog, registered []kafka.BrokerID) (adding, removing []kafka.BrokerID) {
	gone := func(id kafka.BrokerID) bool { return !slices.Contains(registered, id) }
	if slices.ContainsFunc(l.Replicas, func(id kafka.BrokerID) bool { return gone(id) && !slices.Contains(l.Removing, id) }) {
		return nil, nil
	}
	return slices.DeleteFunc(slices.Clone(l.Adding), gone), slices.DeleteFunc(slices.Clone(l.Removing), gone)
}

// holdPollInterval is the interval between polls of the brokers during a restore.
const holdPollInterval = 200 * time.Millisecond
