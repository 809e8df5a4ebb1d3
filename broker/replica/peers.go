package replica

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	remotecore "kvorum/broker/remote/core"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// peerTimeout limits the requests for the state of one replica, so that a hung broker delays other partitions only briefly.
const peerTimeout = 5 * time.Second

// DebuggingReplicaID lets a follower respond to ListOffsets (ListOffsetsRequest.DEBUGGING_REPLICA_ID).
const DebuggingReplicaID = -2

// KvorumReplicas returns the partition's replicas, except for those that are registered as Apache Kafka brokers.
func (p *Partition) KvorumReplicas() []kafka.BrokerID {
	im := p.owner.image.Load()
	state := im.Partition(p.topicID, p.name.Partition)
	if state == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(state.Replicas), func(id kafka.BrokerID) bool {
		b := im.Broker(id)
		return b != nil && !image.HasFeature(b.Features, image.FeatureLogRecovery)
	})
}

// Peers requests the state of the other replicas' logs.
func (p *Partition) Peers(ctx context.Context) (peers []remotecore.Peer) {
	im, kvorum := p.owner.image.Load(), p.KvorumReplicas()
	state := im.Partition(p.topicID, p.name.Partition)
	if state == nil {
		return nil
	}
	for _, id := range state.Replicas {
		if id != p.owner.self {
			peer := remotecore.Peer{Broker: id, Kvorum: slices.Contains(kvorum, id)}
			peer.Responded = im.Broker(id).Active() && p.describePeer(ctx, &peer, state.LeaderEpoch) == nil
			peers = append(peers, peer)
		}
	}
	return peers
}

// describePeer sets the offsets and the retention defaults of a replica that is in the given leader epoch.
func (p *Partition) describePeer(ctx context.Context, peer *remotecore.Peer, epoch kafka.LeaderEpoch) error {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	link, err := p.owner.dial(ctx, peer.Broker)
	if err != nil {
		return err
	}
	defer link.Close()
	send := func(req kmsg.Request) (kmsg.Response, error) {
		req.(*kmsg.ListOffsetsRequest).ReplicaID = DebuggingReplicaID
		resp, err := link.Do(ctx, req)
		if r, ok := resp.(*kmsg.ListOffsetsResponse); ok && err == nil && len(r.Topics) == 1 && len(r.Topics[0].Partitions) == 1 {
			if note := NoteIn(&r.Topics[0].Partitions[0].UnknownTags); note != nil {
				peer.Defaults = &note.Defaults
			}
		}
		return resp, err
	}
	// Only a tiered replica reports this offset. The request comes first, because the local start offset stops moving once the replica is no longer tiered.
	if _, peer.Tiered, err = p.owner.listOffset(p.name, epoch, EarliestPendingUpload, send); err != nil {
		return err
	}
	local, hasLocal, localErr := p.owner.listOffset(p.name, epoch, EarliestLocal, send)
	end, hasEnd, endErr := p.owner.listOffset(p.name, epoch, Latest, send)
	start, hasStart, startErr := p.owner.listOffset(p.name, epoch, Earliest, send)
	if !hasLocal || !hasEnd || !hasStart {
		return errors.Join(errors.New("the replica did not report its offsets"), localErr, endErr, startErr)
	}
	peer.LogStart, peer.LocalStart, peer.End = start.Offset, local.Offset, end.Offset
	return nil
}
