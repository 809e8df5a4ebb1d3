package broker

import (
	"context"
	"slices"
	"time"

	groupcore "kvorum/broker/coordinator/group/core"
	"kvorum/broker/coordinator/group/core/consumer"
	"kvorum/broker/coordinator/group/core/share"
	"kvorum/broker/coordinator/group/core/streams"
	"kvorum/broker/coordinator/statelog"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/quorumrecovery"
	"kvorum/broker/replica"
	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/brokerdefaults"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// stateLog is a coordinator's view of one partition of its state topic, such as __consumer_offsets, in one leader epoch.
type stateLog struct {
	partition *replica.Partition
	epoch     kafka.LeaderEpoch
}

var _ statelog.Log = stateLog{}

func (l stateLog) Start() kafka.Offset { return l.partition.Log().LogStart() }
func (l stateLog) End() kafka.Offset   { return l.partition.Log().LogEnd() }

// MaxBatch implements statelog.Log. It and Flushes are the only methods that are called before HighWatermark has shown that the log is open.
func (l stateLog) MaxBatch() int {
	if log := l.partition.Log(); log != nil {
		return int(log.Config().MaxMessageBytes)
	}
	return 0
}

// Flushes implements statelog.Log.
func (l stateLog) Flushes() bool {
	log := l.partition.Log()
	return log != nil && log.Config().FlushMessages == 1
}

// HighWatermark implements statelog.Log.
func (l stateLog) HighWatermark() (kafka.Offset, error) {
	if err := l.partition.CheckOnline(); err != nil {
		return kafka.NoOffset, err
	}
	return l.partition.CommittedUpTo(l.epoch)
}

// Append implements statelog.Log.
func (l stateLog) Append(records []byte, o logcore.AppendOptions) (kafka.Offset, error) {
	done, err := l.partition.Append(records, replica.AppendOptions{
		AppendOptions: storage.AppendOptions{
			Origin: producer.Coordinator, NowMs: o.NowMs, TransactionVersion: o.TransactionVersion, Guard: o.Guard, Ends: o.Ends,
		},
		Acks: -1, LeaderEpoch: l.epoch,
	})
	if errcode.CodeOf(err) == errcode.NotLeaderOrFollower {
		if epoch, leads := l.partition.LeaderEpoch(); leads && epoch == l.epoch { // The log was closed in order to be reopened.
			err = errcode.New(errcode.KafkaStorageError, "%v", err)
		}
	}
	return done.First, err
}

// Read implements statelog.Log.
func (l stateLog) Read(dst []byte, from kafka.Offset, maxBytes int) ([]byte, error) {
	records, err := l.partition.ReadLog(from, maxBytes)
	if err != nil {
		return dst, err
	}
	defer records.Release()
	return records.AppendTo(dst)
}

// WaitCommitted implements statelog.Log.
func (l stateLog) WaitCommitted(ctx context.Context, upTo kafka.Offset) error {
	return l.partition.WaitCommitted(ctx, upTo, l.epoch)
}

// Repair implements statelog.Log.
func (l stateLog) Repair(ctx context.Context, corrupt kafka.Offset) (kafka.Offset, error) {
	return l.partition.Repair(ctx, corrupt)
}

func groupConfig(r config.GroupRules, restoreWindow time.Duration) groupcore.Config {
	return groupcore.Config{
		InitialRebalanceDelayMs: int32(r.InitialRebalanceDelay.Milliseconds()),
		MinSessionTimeoutMs:     int32(r.MinSessionTimeout.Milliseconds()), MaxSessionTimeoutMs: int32(r.MaxSessionTimeout.Milliseconds()),
		MaxSize: r.MaxSize, OffsetMetadataMax: r.OffsetMetadataMax, OffsetsRetentionMs: r.OffsetsRetention.Milliseconds(),
		RetentionCheckMs: r.RetentionCheck.Milliseconds(), Ranges: r.Ranges,
		Consumer: consumer.Rules{
			Assignors: consumer.Assignors(r.ConsumerAssignors), MaxSize: r.ConsumerMaxSize, ClassicMaxSize: r.MaxSize,
			SessionTimeoutMs: int32(r.ConsumerSession.Milliseconds()), Heartbeat: heartbeatPace(r.ConsumerHeartbeat),
			AssignmentMs: int32(r.ConsumerAssignment.Milliseconds()), ExpressionRefreshMs: r.PatternRefresh.Milliseconds(),
			Upgrade: r.Migration == "bidirectional" || r.Migration == "upgrade", Downgrade: r.Migration == "bidirectional" || r.Migration == "downgrade",
		},
		Streams: streamsRules(r.Streams),
		Share: share.Rules{
			MaxSize: r.Share.MaxSize, SessionTimeoutMs: int32(r.Share.Session.Milliseconds()),
			Heartbeat: heartbeatPace(r.Share.Heartbeat), AssignmentMs: int32(r.Share.Assignment.Milliseconds()), RestoreWindowMs: restoreWindow.Milliseconds(),
		},
	}
}

// heartbeatPace converts the heartbeat configs. It lets the coordinator choose the values that are not configured.
func heartbeatPace(h config.Heartbeat) groupcore.HeartbeatInterval {
	own := groupcore.Defaults.Consumer.Heartbeat // the same for all group types
	return groupcore.HeartbeatInterval{MaxMs: int32(h.Interval.Milliseconds()), MinMs: max(own.MinMs, int32(h.Min.Milliseconds()))}
}

func streamsRules(r config.StreamsRules) streams.Rules {
	rules := streams.Defaults
	rules.MaxSize, rules.Standbys = r.MaxSize, int32(r.Standbys)
	rules.SessionTimeoutMs, rules.Heartbeat = int32(r.Session.Milliseconds()), heartbeatPace(r.Heartbeat)
	rules.InitialDelayMs, rules.AssignmentMs = int32(r.InitialDelay.Milliseconds()), int32(r.Assignment.Milliseconds())
	rules.TaskOffsetMs, rules.Tags, rules.RecoveryLag = int32(r.TaskOffsets.Milliseconds()), r.Tags, r.RecoveryLag
	return rules
}

// electCoordinators makes this broker the coordinator of exactly those partitions of the coordinator state topics that it leads
// (GroupCoordinator.onElection and onResignation). It also triggers the removal of the offsets of deleted topics. The replicas must already have
// applied the image.
func (b *Broker) electCoordinators(c *image.Changes, im *image.Image, fromSnapshot bool) {
	// A snapshot does not show why a topic is missing. After a quorum recovery, the topic may have been lost and can still be adopted.
	provesDeletions := !fromSnapshot || !quorumrecovery.Recovered(im)
	b.groups.Follow(c)
	b.followLostTails(c)
	b.shareStates.Follow(c, provesDeletions)
	window := b.restoreWindow()
	deleted, now := map[string]kafka.TopicID{}, time.Now()
	var restored []restoredTopic
	for t := range c.Topics() {
		switch {
		case t.New == nil && provesDeletions:
			deleted[t.Old.Name] = t.Old.ID
		case t.Old == nil && window > 0 && wasRestored(t.New):
			restored = append(restored, restoredTopic{t.New.ID, t.New.Name, now})
		}
		r := b.stateLogs[t.Either().Name]
		if r == nil {
			continue
		}
		if t.New == nil {
			r.SetPartitions(0)
		} else {
			r.SetPartitions(int32(t.New.PartitionCount()))
		}
		for p := range t.Partitions() {
			b.electCoordinator(r, p)
		}
	}
	if len(deleted) > 0 {
		b.groups.TopicsDeleted(deleted, window)
	}
	b.notifyRestored(im, restored, now)
}

// restoredTopic is a deleted topic that has been restored under name.
type restoredTopic struct {
	id   kafka.TopicID
	name string
	at   time.Time // when this broker saw the restore
}

const (
	// A coordinator that is still loading misses the notification about a restored topic. The broker therefore repeats the notification until every load
	// that started before the restore can be expected to have finished.
	restoredNotifyInterval = 30 * time.Second
	restoredNotifyPeriod   = 10 * time.Minute
)

// notifyRestored tells the group coordinator to commit the retained offsets of restored topics again.
func (b *Broker) notifyRestored(im *image.Image, fresh []restoredTopic, now time.Time) {
	over := func(t restoredTopic) bool { return now.Sub(t.at) > restoredNotifyPeriod }
	if len(b.restoredTopics) > 0 && over(b.restoredTopics[0]) { // check the oldest first, because there may be thousands after a restart
		b.restoredTopics = slices.DeleteFunc(b.restoredTopics, over)
	}
	if len(fresh) == 0 && (len(b.restoredTopics) == 0 || now.Sub(b.restoredNotifiedAt) < restoredNotifyInterval) {
		return
	}
	b.restoredTopics, b.restoredNotifiedAt = append(b.restoredTopics, fresh...), now
	topics := make(map[kafka.TopicID]string, len(b.restoredTopics))
	for _, t := range b.restoredTopics {
		if im.Topic(t.id) != nil {
			topics[t.id] = t.name
		}
	}
	b.groups.TopicsRestored(topics)
}

// wasRestored reports whether a topic that is new to this broker existed before. A newly created topic starts at leader epoch 0.
func wasRestored(t *image.Topic) bool {
	p := t.Partition(0)
	return p != nil && p.LeaderEpoch > 0
}

func (b *Broker) electCoordinator(r *statelog.Runtime, p image.PartitionChange) {
	switch {
	case p.New == nil:
		r.Resign(p.ID, p.Old.LeaderEpoch)
	case p.New.Leader != kafka.BrokerID(b.cfg.Node.ID):
		r.Resign(p.ID, p.New.LeaderEpoch)
	default:
		b.coordinate(r, p.ID, p.New.LeaderEpoch)
	}
}

// coordinate makes this broker the coordinator of a partition that it leads.
func (b *Broker) coordinate(r *statelog.Runtime, id kafka.PartitionID, epoch kafka.LeaderEpoch) {
	partition, err := b.replicas.Lookup(kafka.TopicPartition{Topic: r.Topic, Partition: id})
	switch {
	case partition != nil && !b.replicas.Unconfirmed():
		r.Elect(id, epoch, stateLog{partition, epoch}) // An offline log can be reopened in the same epoch, so the coordinator retries its load.
	case err != nil:
		b.logger.Error("cannot become coordinator of partition", "topic", r.Topic, "partition", id, "error", err)
		r.Resign(id, epoch)
	default:
		r.ElectUnconfirmed(id, epoch, stateLog{partition, epoch})
	}
}

// electRemaining makes this broker the coordinator of the partitions that it leads in im but could not coordinate while the image was unconfirmed.
// Partitions that it already coordinates are not affected.
func (b *Broker) electRemaining(im *image.Image) {
	for name, r := range b.stateLogs {
		topic := im.TopicByName(name)
		if topic == nil {
			continue
		}
		for id, p := range topic.Partitions() {
			if p.Leader == kafka.BrokerID(b.cfg.Node.ID) {
				b.coordinate(r, id, p.LeaderEpoch)
			}
		}
	}
}

// layersOf returns the node configs that are in effect in im.
func (b *Broker) layersOf(im *image.Image) *config.Layers {
	layers, ignored := brokerdefaults.Layers(im, b.cfg.Node.ID, b.cfg.Node.Static, b.cfg.Node.Resolver)
	if len(ignored) > 0 {
		b.logger.Warn("ignoring stored broker configs that no broker can apply; remove them with kafka-configs --entity-type brokers --delete-config", "ignored",
			ignored)
	}
	return &layers
}
