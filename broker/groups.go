package broker

import (
	"context"
	"slices"
	"time"

	"kvorum/broker/group"
	"kvorum/broker/group/consumer"
	"kvorum/broker/group/share"
	"kvorum/broker/group/streams"
	"kvorum/broker/replica"
	"kvorum/broker/statelog"
	"kvorum/broker/statelog/core"
	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// stateLog is a partition of __consumer_offsets, or of another topic that a coordinator
// keeps its state in, as its coordinator sees it, in one leader epoch.
type stateLog struct {
	partition *replica.Partition
	epoch     kafka.LeaderEpoch
}

var _ statelog.Log = stateLog{}

func (l stateLog) Start() kafka.Offset { return l.partition.Log().LogStart() }
func (l stateLog) End() kafka.Offset   { return l.partition.Log().LogEnd() }
func (l stateLog) MaxBatch() int       { return int(l.partition.Log().Config().MaxMessageBytes) }

// HighWatermark implements statelog.Log.
func (l stateLog) HighWatermark() (kafka.Offset, error) {
	return l.partition.CommittedUpTo(l.epoch)
}

// Append implements statelog.Log.
func (l stateLog) Append(records []byte, o core.AppendOptions) (kafka.Offset, error) {
	done, err := l.partition.Append(records, replica.AppendOptions{
		AppendOptions: storage.AppendOptions{
			Origin: producer.Coordinator, NowMs: o.NowMs, TransactionVersion: o.TransactionVersion, Guard: o.Guard,
		},
		Acks: -1, LeaderEpoch: l.epoch,
	})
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

// Yield implements statelog.Log.
func (l stateLog) Yield(ctx context.Context, damaged kafka.Offset) (kafka.Offset, error) {
	return l.partition.Yield(ctx, damaged)
}

func groupConfig(r config.GroupRules, restoreWindow time.Duration) group.Config {
	return group.Config{
		InitialRebalanceDelayMs: int32(r.InitialRebalanceDelay.Milliseconds()),
		MinSessionTimeoutMs:     int32(r.MinSessionTimeout.Milliseconds()), MaxSessionTimeoutMs: int32(r.MaxSessionTimeout.Milliseconds()),
		MaxSize: r.MaxSize, OffsetMetadataMax: r.OffsetMetadataMax, OffsetsRetentionMs: r.OffsetsRetention.Milliseconds(),
		RetentionCheckMs: r.RetentionCheck.Milliseconds(), Ranges: r.Ranges,
		Consumer: consumer.Rules{
			Assignors: consumer.Assignors(r.ConsumerAssignors), MaxSize: r.ConsumerMaxSize, ClassicMaxSize: r.MaxSize,
			SessionTimeoutMs: int32(r.ConsumerSession.Milliseconds()), Heartbeat: paceOf(r.ConsumerHeartbeat),
			AssignmentMs: int32(r.ConsumerAssignment.Milliseconds()), ExpressionRefreshMs: r.PatternRefresh.Milliseconds(),
			Upgrade: r.Migration == "bidirectional" || r.Migration == "upgrade", Downgrade: r.Migration == "bidirectional" || r.Migration == "downgrade",
		},
		Streams: streamsRules(r.Streams),
		Share: share.Rules{
			MaxSize: r.Share.MaxSize, SessionTimeoutMs: int32(r.Share.Session.Milliseconds()),
			Heartbeat: paceOf(r.Share.Heartbeat), AssignmentMs: int32(r.Share.Assignment.Milliseconds()), RestoreWindowMs: restoreWindow.Milliseconds(),
		},
	}
}

// paceOf lets the coordinator choose what nobody has set.
func paceOf(h config.Heartbeat) group.Pace {
	own := group.Defaults.Consumer.Heartbeat // that of all kinds
	return group.Pace{MostMs: int32(h.Interval.Milliseconds()), LeastMs: max(own.LeastMs, int32(h.Least.Milliseconds()))}
}

func streamsRules(r config.StreamsRules) streams.Rules {
	rules := streams.Defaults
	rules.MaxSize, rules.Standbys = r.MaxSize, int32(r.Standbys)
	rules.SessionTimeoutMs, rules.Heartbeat = int32(r.Session.Milliseconds()), paceOf(r.Heartbeat)
	rules.InitialDelayMs, rules.AssignmentMs = int32(r.InitialDelay.Milliseconds()), int32(r.Assignment.Milliseconds())
	rules.TaskOffsetMs, rules.Tags, rules.RecoveryLag = int32(r.TaskOffsets.Milliseconds()), r.Tags, r.RecoveryLag
	return rules
}

// electCoordinators makes this broker the coordinator of what it leads of
// __consumer_offsets and its like, and nothing else (GroupCoordinator.onElection and
// onResignation), and has offsets of deleted topics removed. The replicas have
// followed the image before.
func (b *Broker) electCoordinators(c *image.Changes, im *image.Image) {
	b.groups.Follow(c)
	b.shareStates.Follow(c)
	window := b.cfg.Node.Broker.RestoreWindow
	deleted, now := map[string]kafka.TopicID{}, time.Now()
	var restored []restoredTopic
	for t := range c.Topics() {
		switch {
		case t.New == nil:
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
	b.tellRestored(im, restored, now)
}

// restoredTopic is one that was deleted and is there again, under a name.
type restoredTopic struct {
	id   kafka.TopicID
	name string
	at   time.Time // when this broker heard of it
}

const (
	// A coordinator that is loading does not hear of restored topics. So they are told again, until all that
	// began before the topic was there have loaded.
	tellRestoredAgain = 30 * time.Second
	tellRestoredFor   = 10 * time.Minute
)

// tellRestored has the offsets committed again that were kept of restored topics.
func (b *Broker) tellRestored(im *image.Image, fresh []restoredTopic, now time.Time) {
	over := func(t restoredTopic) bool { return now.Sub(t.at) > tellRestoredFor }
	if len(b.restoredTopics) > 0 && over(b.restoredTopics[0]) { // the oldest: after a restart there may be thousands
		b.restoredTopics = slices.DeleteFunc(b.restoredTopics, over)
	}
	if len(fresh) == 0 && (len(b.restoredTopics) == 0 || now.Sub(b.toldRestored) < tellRestoredAgain) {
		return
	}
	b.restoredTopics, b.toldRestored = append(b.restoredTopics, fresh...), now
	topics := make(map[kafka.TopicID]string, len(b.restoredTopics))
	for _, t := range b.restoredTopics {
		if im.Topic(t.id) != nil {
			topics[t.id] = t.name
		}
	}
	b.groups.TopicsRestored(topics)
}

// wasRestored reports whether a topic that is new to this broker has a history: a new one begins with leader epoch 0.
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
	case err != nil:
		b.logger.Error("a partition of the coordinator cannot be led", "topic", r.Topic, "partition", id, "error", err)
		r.Resign(id, epoch)
	case b.replicas.Unconfirmed():
		r.ElectUnconfirmed(id, epoch, stateLog{partition, epoch})
	default:
		r.Elect(id, epoch, stateLog{partition, epoch})
	}
}

// electLeft makes this broker the coordinator of what it leads by an image and could
// not coordinate before that was confirmed; the others are not disturbed.
func (b *Broker) electLeft(im *image.Image) {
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

// layersOf are the node keys in effect in an image.
func (b *Broker) layersOf(im *image.Image) *config.Layers {
	layers, ignored := im.Layers(b.cfg.Node.ID, b.cfg.Node.Static)
	if len(ignored) > 0 {
		b.logger.Warn("stored configs of brokers are ignored: no broker can take them; remove them with kafka-configs --entity-type brokers "+
			"--delete-config", "ignored", ignored)
	}
	return &layers
}
