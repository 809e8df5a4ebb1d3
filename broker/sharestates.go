package broker

import (
	"context"

	"kvorum/broker/persister"
	"kvorum/broker/replica"
	"kvorum/broker/sharestate"
	"kvorum/broker/statelog"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/batch"
)

// openShareStates makes the share coordinator, and the way to those of all brokers.
func (b *Broker) openShareStates() {
	own := b.cfg.Node.Broker.ShareState
	b.shareStates = persister.New(persister.Config{
		World: sharestate.World{
			Image: image.Empty(), Updates: own.Updates, ColdMs: own.Cold.Milliseconds(), PruneMs: own.Prune.Milliseconds(),
			RestoreWindowMs: b.cfg.Node.Broker.RestoreWindow.Milliseconds(),
		},
		Prune: b.pruneShareState, CommitTimeout: own.WriteTimeout, Compression: batch.Codec(own.Codec).Default(), Clock: clock.System,
		Logger: b.logger.With("component", "share-coordinator"),
	})
	b.persister = persister.NewClient(b.toBrokers(), b.shareCoordinator)
	b.endOffsets = newEndOffsets(b.toBrokers(), b.replicas.Leader, b.cfg.Node.Broker.MarkerTimeout)
}

// pruneShareState deletes records of __share_group_state that nobody needs.
func (b *Broker) pruneShareState(ctx context.Context, p kafka.PartitionID, before kafka.Offset) error {
	tp := kafka.TopicPartition{Topic: persister.Topic, Partition: p}
	return b.replicas.DeleteRecords(ctx, b.cfg.Node.Broker.MarkerTimeout, []replica.DeleteRecordsPartition{{TopicPartition: tp, Offset: before}}, nil)[0].Err
}

// shareCoordinator is the broker that keeps a part of a share group's state (sharestate.Part's ID).
// The topic for that is made when it is first asked for.
func (b *Broker) shareCoordinator(ctx context.Context, id string) (kafka.BrokerID, bool) {
	topic := b.visible.Load().TopicByName(persister.Topic)
	if topic == nil {
		b.autoCreate.Create(ctx, nil, []string{persister.Topic})
		if topic = b.visible.Load().TopicByName(persister.Topic); topic == nil {
			return kafka.NoLeader, false
		}
	}
	p := topic.Partition(statelog.PartitionOf(id, int32(topic.PartitionCount())))
	return p.Leader, p.Leader != kafka.NoLeader
}
