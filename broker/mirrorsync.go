package broker

import (
	"context"

	"kvorum/broker/mirroring/syncer"
	"kvorum/broker/storage"
	"kvorum/config"
	"kvorum/internal/kafka"
)

// newMirrorSync returns the coordinator of the mirrors that select this broker.
func (b *Broker) newMirrorSync() *syncer.Syncer {
	node := b.cfg.Node
	return syncer.New(syncer.Config{
		Self: kafka.BrokerID(node.ID), ClusterID: b.cfg.ClusterID, Images: b.visible, Layers: func() config.Layers { return *b.layers.Load() },
		OffsetsRetention: node.Broker.Group.OffsetsRetention, Listener: node.Broker.InterBrokerListener().Name, Dial: b.cfg.brokerDialer("mirror-sync"),
		Confirm: func(ctx context.Context) error {
			_, err := b.confirmMetadata(ctx)
			return err
		},
		Describe: b.describeMirrors,
		AdvanceLogStart: func(tp kafka.TopicPartition, epoch kafka.LeaderEpoch, to kafka.Offset) error {
			p, err := b.replicas.Lookup(tp)
			if err != nil {
				return err
			}
			return p.AdvanceLogStart(epoch, to)
		},
		Replica: func(tp kafka.TopicPartition) (*storage.Log, error) {
			p, err := b.replicas.Lookup(tp)
			if err != nil {
				return nil, err
			}
			return p.Log(), nil
		},
		CompactLike: b.dirs.Cleaner.CompactLike,
		Controller:  b.forwarding.Do, ControllerSilence: b.sinceControllerResponse, Log: b.logger.With("component", "mirror-sync"),
	})
}

// runMirrorSync coordinates mirrors, once the controllers have confirmed this broker's image.
func (b *Broker) runMirrorSync(ctx context.Context) {
	if b.waitConfirmed(ctx) == nil {
		b.mirrorSync.Run(ctx)
	}
}
