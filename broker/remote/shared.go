package remote

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"kvorum/broker/remote/bucket"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

var errNotShared = errors.New("the other brokers use a different location")

// confirmShared checks that this broker uses the same location as the rest of the cluster. The catalog does not record where a segment was uploaded, so
// the other brokers would not find a segment under a mistyped prefix or in an unshared directory, and would still delete their local copies.
//
// The probe object of one peer is enough, so that a misconfigured broker does not stop the others. The location cannot change while the broker runs,
// so a success is final.
func (p *prober) confirmShared(ctx context.Context) error {
	if p.shared.Load() {
		return nil
	}
	peers := tieringPeers(p.cfg.Image(), p.cfg.Self)
	if len(peers) == 0 {
		return nil
	}
	for _, id := range peers {
		if err := p.read(ctx, id); !errors.Is(err, bucket.ErrNotFound) {
			if err == nil {
				p.shared.Store(true)
			}
			return err
		}
	}
	return fmt.Errorf("%w: the object %s of broker %d does not exist", errNotShared, p.key(peers[0]), peers[0])
}

// tieringPeers returns the other brokers that must have written a probe object, in order: the kvorum brokers in the ISR of an online tiered partition.
// Apache Kafka brokers write none, and a broker with tiered storage disabled takes such replicas offline.
func tieringPeers(im *image.Image, self kafka.BrokerID) []kafka.BrokerID {
	peers := map[kafka.BrokerID]bool{}
	for name := range im.TieredTopics() {
		topic := im.TopicByName(name)
		if topic == nil {
			continue
		}
		for _, partition := range topic.Partitions() {
			for _, id := range partition.ISR {
				b := im.Broker(id)
				if id != self && partition.Leader != kafka.NoLeader && b.Active() && image.HasFeature(b.Features, image.FeatureLogRecovery) {
					peers[id] = true
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(peers))
}
