package replicatier

import (
	"context"
	"slices"
	"time"

	"kvorum/broker/remote/core"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// peerTimeout limits the requests for the state of one replica, so that a hung broker delays other partitions only briefly.
const peerTimeout = 5 * time.Second

// KvorumReplicas returns the partition's replicas, except for those that are registered as Apache Kafka brokers.
func (r *Replica) KvorumReplicas() []kafka.BrokerID {
	im := r.tiers.client.Image()
	state := im.Partition(r.TopicID(), r.Name().Partition)
	if state == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(state.Replicas), func(id kafka.BrokerID) bool {
		b := im.Broker(id)
		return b != nil && !image.HasFeature(b.Features, image.FeatureLogRecovery)
	})
}

// Peers requests the state of the other replicas' logs.
func (r *Replica) Peers(ctx context.Context) (peers []core.Peer) {
	im, kvorum := r.tiers.client.Image(), r.KvorumReplicas()
	state := im.Partition(r.TopicID(), r.Name().Partition)
	if state == nil {
		return nil
	}
	for _, id := range state.Replicas {
		if id != r.tiers.client.Self {
			peer := core.Peer{Broker: id, Kvorum: slices.Contains(kvorum, id)}
			peer.Responded = im.Broker(id).Active() && r.describePeer(ctx, &peer, state.LeaderEpoch) == nil
			peers = append(peers, peer)
		}
	}
	return peers
}

// describePeer sets the offsets and the retention defaults of a replica that is in the given leader epoch.
func (r *Replica) describePeer(ctx context.Context, peer *core.Peer, epoch kafka.LeaderEpoch) error {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	source, err := r.tiers.client.Open(ctx, peer.Broker, r, epoch)
	if err != nil {
		return err
	}
	defer source.Close()
	d, err := source.Describe(ctx)
	peer.Tiered, peer.LogStart, peer.LocalStart, peer.End = d.Tiered, d.LogStart, d.LocalStart, d.End
	if d.Note != nil {
		peer.Defaults = &d.Note.Defaults
	}
	return err
}
