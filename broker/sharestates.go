package broker

import (
	"context"

	sharecoord "kvorum/broker/coordinator/share"
	sharestate "kvorum/broker/coordinator/share/core"
	"kvorum/broker/coordinator/statelog"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/periodic"
	"kvorum/metadatalog/image"
	"kvorum/protocol/batch"
)

// openShareStates creates the share coordinator and the client for the share coordinators of all brokers.
func (b *Broker) openShareStates() {
	own := b.cfg.Node.Broker.ShareState
	b.shareStates = sharecoord.New(sharecoord.Config{
		World: sharestate.World{
			Image: image.Empty(), Updates: own.Updates, ColdMs: own.Cold.Milliseconds(), PruneMs: own.Prune.Milliseconds(),
			RestoreWindowMs: b.shareRestoreWindow().Milliseconds(),
		},
		Prune: b.pruneShareState, CommitTimeout: own.WriteTimeout, Compression: batch.Codec(own.Codec).Default(), Clock: clock.System,
		Logger: b.logger.With("component", "share-coordinator"),
	})
	b.persister = sharecoord.NewClient(b.toBrokers(), b.shareCoordinator)
	b.endOffsets = newEndOffsets(b.toBrokers(), b.replicas.Leader, b.cfg.Node.Broker.MarkerTimeout)
}

// pruneShareState deletes obsolete records from __share_group_state. The coordinator requests it only after the snapshots that replace them are committed.
func (b *Broker) pruneShareState(p kafka.PartitionID, epoch kafka.LeaderEpoch, before kafka.Offset) error {
	partition, err := b.replicas.Lookup(kafka.TopicPartition{Topic: sharecoord.Topic, Partition: p})
	if err != nil {
		return err
	}
	if partition.Log().Deletions().ProvenStart() >= before {
		return nil
	}
	// A power loss must not remove those snapshots once the records that they replace are gone.
	if err := partition.Log().Flush(); err != nil {
		return err
	}
	err = partition.AdvanceLogStart(epoch, before)
	periodic.ShareStatePrune.DoneIf(err == nil)
	return err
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
