package admin

import (
	"cmp"
	"context"
	"encoding/json"
	stderrors "errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"kvorum/broker/storage"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errors"
)

// DeletedTopic is a deleted topic of which brokers have kept logs.
type DeletedTopic struct {
	Name       string        `json:"name"`
	ID         kafka.TopicID `json:"id"`
	Partitions int           `json:"partitions"`
	// LeftMs is how long it can be given back still, by the broker that keeps it shortest.
	LeftMs int64 `json:"left_ms"`
	// Bytes are those of its records, all replicas together.
	Bytes int64 `json:"bytes"`
	// Transactions are the partitions in which transactions were open.
	Transactions []int `json:"open_transactions,omitempty"`
	// Incomplete are partitions of which no log is kept that was in sync.
	Incomplete []int `json:"incomplete,omitempty"`

	logs [][]keptLog // by partition
}

type keptLog struct {
	broker kafka.BrokerID
	storage.Kept
}

// end is where the log ended, as far as its broker knew. Where nobody had opened it since the start, that is where it was safe.
func (l *keptLog) end() kafka.Offset { return max(l.LogEnd, l.RecoveryPoint, l.HighWatermark) }

// keepers are the brokers of a cluster, and what they have kept.
type keepers struct {
	access     Access
	registered []kafka.BrokerID
	answers    []string // addresses of brokers of kvorum's
	told       []kafka.BrokerID
	topics     []*DeletedTopic
}

// DeletedTopics lists the topics that can be given back, by name.
func (a Access) DeletedTopics(ctx context.Context) ([]*DeletedTopic, error) {
	k, err := a.askKeepers(ctx, protocol.DeletedQuestion{Do: protocol.ListDeleted}, "")
	if err != nil {
		return nil, err
	}
	return k.topics, nil
}

// PurgeTopic has the brokers remove what they have kept of a deleted topic, by its name or id.
func (a Access) PurgeTopic(ctx context.Context, what string) (*DeletedTopic, error) {
	k, err := a.askKeepers(ctx, protocol.DeletedQuestion{Do: protocol.ListDeleted}, "")
	if err != nil {
		return nil, err
	}
	t, err := k.find(what)
	if err != nil {
		return nil, err
	}
	told, err := a.purge(ctx, t.ID, t.Name)
	if err != nil {
		return nil, err
	}
	if left := t.keptBy(told); len(left) > 0 {
		return nil, fmt.Errorf("brokers %v did not answer, and keep their replicas: try again", left)
	}
	return t, nil
}

// purge returns the brokers that have heard it.
func (a Access) purge(ctx context.Context, id kafka.TopicID, name string) ([]kafka.BrokerID, error) {
	k, err := a.askKeepers(ctx, protocol.DeletedQuestion{Do: protocol.PurgeDeleted, TopicID: id}, name)
	if err != nil {
		return nil, err
	}
	return k.told, nil
}

// keptBy are the brokers that have logs of the topic, without some.
func (t *DeletedTopic) keptBy(without []kafka.BrokerID) (brokers []kafka.BrokerID) {
	for _, logs := range t.logs {
		for _, l := range logs {
			if !slices.Contains(without, l.broker) && !slices.Contains(brokers, l.broker) {
				brokers = append(brokers, l.broker)
			}
		}
	}
	return brokers
}

// DeleteForGood is Delete, and has the brokers that run keep nothing of the topics.
func (t *Topics) DeleteForGood(ctx context.Context, names []string) error {
	m, err := t.cluster.metadata(ctx, names...)
	if err != nil {
		return err
	}
	deleted := t.Delete(ctx, names)
	var failed Failures
	if deleted != nil && !stderrors.As(deleted, &failed) {
		return deleted
	}
	for _, name := range names {
		if failed[name] != nil {
			continue
		}
		if _, err := t.cluster.access.purge(ctx, kafka.TopicID(m.Topics[name].ID), name); err != nil {
			return fmt.Errorf("topic %s is deleted, and brokers may keep its records for a while: %w", name, err)
		}
	}
	return deleted
}

// KeptFor is for how long brokers keep what is deleted, 0 where they keep nothing or do not say.
//
// Deprecated: KeptFor reads one broker's config, and ignores disk space and the location of the replicas. Use ForecastRestore.
func (t *Topics) KeptFor(ctx context.Context) time.Duration {
	brokers, err := t.cluster.registered(ctx)
	if err != nil || len(brokers) == 0 {
		return 0
	}
	ms, _ := strconv.ParseInt(t.cluster.configsOf(ctx, &brokers[0], restoreWindowKey)[restoreWindowKey], 10, 64) // Apache Kafka has no such config
	return time.Duration(ms) * time.Millisecond
}

// Restoration says how a deleted topic is given back.
type Restoration struct {
	// As is another name for it, "" for its own.
	As string
	// Replace deletes the topic that has the name now, in the same moment.
	Replace bool
	// AcceptLoss takes the longest log where none is left that was in sync.
	AcceptLoss bool
	// Transactions says what becomes of transactions that were open and that nobody will end; "" refuses to give a
	// topic back that has some.
	Transactions TransactionEnd
	// DryRun only says what would be given back.
	DryRun bool
}

// TransactionEnd is how a transaction ends.
type TransactionEnd string

// The ends of transactions.
const (
	CommitOpen TransactionEnd = "commit"
	AbortOpen  TransactionEnd = "abort"
)

// RestoreTopic gives a deleted topic back, by its name or id. With an error the topic may be what is returned, too: it
// is there again then, and something else went wrong.
func (a Access) RestoreTopic(ctx context.Context, what string, how Restoration) (*DeletedTopic, error) {
	k, err := a.askKeepers(ctx, protocol.DeletedQuestion{Do: protocol.ListDeleted}, "")
	if err != nil {
		return nil, err
	}
	t, err := k.find(what)
	if err != nil {
		return nil, err
	}
	if len(t.Transactions) > 0 && how.Transactions == "" {
		return nil, advise(EndTransactions, "transactions were open in partitions %v when it was deleted, and nobody knows whether they "+
			"were committed", t.Transactions)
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
	return t, k.giveBack(ctx, topic, how)
}

// giveBack asks the controllers for a topic.
func (k *keepers) giveBack(ctx context.Context, topic *protocol.RestoredTopic, how Restoration) error {
	c, err := Connect(ctx, k.access)
	if err != nil {
		return err
	}
	defer c.Close()
	m, err := c.metadata(ctx)
	if err != nil {
		return err
	}
	there := m.Topics[topic.Name]
	switch taken := there.ID != [16]byte{}; {
	case taken && how.Replace:
		topic.Replace = kafka.TopicID(there.ID)
	case taken:
		return advise(TakeName, "another topic has the name %s", topic.Name)
	}
	if how.DryRun {
		return nil
	}
	document, err := json.Marshal(topic)
	if err != nil {
		return err
	}
	resp, err := k.access.askNode(ctx, "broker", k.answers[0], protocol.NewDocumentRequest(protocol.KeyRestoreTopic, topic.Name, document))
	if err == nil {
		err = documentError(resp.(*protocol.DocumentResponse))
	}
	if err != nil {
		return err
	}
	return c.endOpen(ctx, topic.Name, how.Transactions)
}

// endOpen ends the transactions of a restored topic that no coordinator knows of.
func (c *Cluster) endOpen(ctx context.Context, topic string, end TransactionEnd) error {
	if end == "" {
		return nil
	}
	hanging, err := c.HangingTransactions(ctx, topic)
	for _, t := range hanging {
		marker := t.Abort()
		marker.Commit = end == CommitOpen
		err = stderrors.Join(err, c.mark(ctx, marker))
	}
	if err != nil {
		return advise(FindHanging, "the topic is there again, and transactions in it may still be open: %w", err)
	}
	return nil
}

func documentError(told *protocol.DocumentResponse) error {
	code := errors.Code(told.ErrorCode)
	if code != errors.None && code != errors.ClusterAuthorizationFailed && told.ErrorMessage != nil {
		return stderrors.New(*told.ErrorMessage)
	}
	return code.Err()
}

// settleKept is how long brokers may take to bring a log to the disk that was deleted just now.
const settleKept = 30 * time.Second

// hold has the brokers keep the logs of a topic in any case, and waits until those are on the disk.
func (k *keepers) hold(ctx context.Context, id kafka.TopicID) (*keepers, error) {
	for deadline := time.Now().Add(settleKept); ; {
		held, err := k.access.askKeepers(ctx, protocol.DeletedQuestion{Do: protocol.HoldDeleted, TopicID: id}, "")
		if err != nil {
			return nil, err
		}
		safe := true
		for _, t := range held.topics {
			for _, logs := range t.logs {
				safe = safe && (t.ID != id || !slices.ContainsFunc(logs, func(l keptLog) bool { return !l.Synced }))
			}
		}
		if safe || time.Now().After(deadline) || !clock.Rest(ctx, copyPause) {
			return held, ctx.Err()
		}
	}
}

func (k *keepers) find(what string) (found *DeletedTopic, err error) {
	for _, t := range k.topics {
		switch {
		case t.ID.String() == what:
			return t, nil
		case t.Name == what && found != nil:
			return nil, advise(ListDeleted, "topic %s was deleted more than once: name it by its id", what)
		case t.Name == what:
			found = t
		}
	}
	if found == nil {
		return nil, advise(ListDeleted, "no broker has kept a deleted topic %s: they do for kvorum.topic.restore.window.ms, while their disks have room", what)
	}
	return found, nil
}

// restored is what the controllers are asked for: a replica is in sync if it was and its log is kept
// whole. Others, also those of Apache's brokers, which keep nothing, begin with nothing. A dry run takes
// for whole what brokers are still bringing to their disks.
func (k *keepers) restored(t *DeletedTopic, acceptLoss, dryRun bool) (*protocol.RestoredTopic, error) {
	topic := &protocol.RestoredTopic{Name: t.Name, TopicID: t.ID}
	for i, logs := range t.logs {
		if len(logs) == 0 {
			return nil, fmt.Errorf("no broker has kept a log of partition %d", i)
		}
		newest := slices.MaxFunc(logs, func(a, b keptLog) int { return cmp.Compare(a.PartitionEpoch, b.PartitionEpoch) })
		topic.Configs = newest.Configs
		p := protocol.RestoredPartition{LeaderEpoch: newest.LeaderEpoch, PartitionEpoch: newest.PartitionEpoch}
		for _, id := range newest.Replicas {
			if !slices.Contains(k.registered, id) {
				continue // it was unregistered since
			}
			var directory kafka.DirectoryID
			if at := slices.IndexFunc(logs, func(l keptLog) bool { return l.broker == id }); at >= 0 {
				directory = logs[at].Directory
				if (logs[at].Synced || dryRun) && slices.Contains(newest.ISR, id) {
					p.ISR = append(p.ISR, id)
				}
			}
			p.Replicas, p.Directories = append(p.Replicas, id), append(p.Directories, directory)
		}
		if len(p.ISR) == 0 {
			longest := slices.MaxFunc(logs, func(a, b keptLog) int { return cmp.Compare(a.end(), b.end()) })
			if !acceptLoss || !slices.Contains(p.Replicas, longest.broker) {
				return nil, advise(AcceptLoss, "of partition %d no log is kept that was in sync, so that records may be missing", i)
			}
			p.ISR = []kafka.BrokerID{longest.broker}
		}
		topic.Partitions = append(topic.Partitions, p)
	}
	return topic, nil
}
