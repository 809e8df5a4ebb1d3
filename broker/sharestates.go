package broker

import (
	"context"

	sharecoord "kvorum/broker/coordinator/share"
	sharestate "kvorum/broker/coordinator/share/core"
	"kvorum/broker/coordinator/statelog"
	"kvorum/broker/replica"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/batch"
)

// openShareStates creates the share coordinator and the client for the share coordinators of all brokers.
func (b *Broker) openShareStates() {
	own := b.cfg.Node.Broker.ShareState
	b.shareStates = sharecoord.New(sharecoord.Config{
		World: sharestate.World{
			Image: image.Empty(), Updates: own.Updates, ColdMs: own.Cold.Milliseconds(), PruneMs: own.Prune.Milliseconds(),
			RestoreWindowMs: b.cfg.Node.Broker.RestoreWindow.Milliseconds(),
		},
		Prune: b.pruneShareState, CommitTimeout: own.WriteTimeout, Compression: batch.Codec(own.Codec).Default(), Clock: clock.System,
		Logger: b.logger.With("component", "share-coordinator"),
	})
	b.persister = sharecoord.NewClient(b.toBrokers(), b.shareCoordinator)
	b.endOffsets = newEndOffsets(b.toBrokers(), b.replicas.Leader, b.cfg.Node.Broker.MarkerTimeout)
}

// pruneShareState deletes obsolete records from __share_group_state.
func (b *Broker) pruneShareState(ctx context.Context, p kafka.PartitionID, before kafka.Offset) error {
	tp := kafka.TopicPartition{Topic: sharecoord.Topic, Partition: p}
	return b.replicas.DeleteRecords(ctx, b.cfg.Node.Broker.MarkerTimeout, []replica.DeleteRecordsPartition{{TopicPartition: tp, Offset: before}}, nil)[0].Err
}

// shareCoordinator returns the broker that stores a part of a share group's state. id is the ID of a sharestate.Part. The state topic is created on
// first use.
func (b *Broker) shareCoordinator(ctx context.Context, id string) (kafka.BrokerID, bool) {
	topic := b.visible.Load().TopicByName(sharecoord.Topic)
	if topic == nil {
		b.autoCreate.Create(ctx, nil, []string{sharecoord.Topic})
		if topic = b.visible.Load().TopicByName(sharecoord.Topic); topic == nil {
			return kafka.NoLeader, false
		}
	}
	p := topic.Partition(statelog.PartitionOf(id, int32(topic.PartitionCount())))
	return p.Leader, p.Leader != kafka.NoLeader
}
