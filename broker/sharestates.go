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

// openShareStates creates the share coordinator and the client for the share coordinators of all brokers.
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

// pruneShareState deletes obsolete records from __share_group_state.
func (b *Broker) pruneShareState(ctx context.Context, p kafka.PartitionID, before kafka.Offset) error {
	tp := kafka.TopicPartition{Topic: persister.Topic, Partition: p}
	return b.replicas.DeleteRecords(ctx, b.cfg.Node.Broker.MarkerTimeout, []replica.DeleteRecordsPartition{{TopicPartition: tp, Offset: before}}, nil)[0].Err
}

// shareCoordinator returns the broker that stores a part of a share group's state. id is the ID of a sharestate.Part. The state topic is created on
// first use.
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
