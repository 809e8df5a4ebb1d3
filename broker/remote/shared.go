package remote

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"kvorum/broker/remote/bucket"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

var errNotShared = errors.New("the other brokers use a different location")

// sharers records which brokers use this broker's location. It is safe for concurrent use.
type sharers struct {
	mu sync.Mutex
	// found holds the other brokers whose probe object has been found.
	found map[kafka.BrokerID]bool
	// confirmedAt is the position of the latest image in which those brokers were a majority.
	confirmedAt *image.Position
}

// unconfirmed returns the peers whose probe object has not been found, or nil if this broker and the found ones outnumber those peers.
func (s *sharers) unconfirmed(im *image.Image, self kafka.BrokerID) []kafka.BrokerID {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.confirmedAt != nil && *s.confirmedAt == im.At() {
		return nil
	}
	peers := slices.DeleteFunc(tieringPeers(im, self), func(id kafka.BrokerID) bool { return s.found[id] })
	if len(peers) > len(s.found) {
		return peers
	}
	s.confirmedAt = new(im.At())
	return nil
}

func (s *sharers) add(id kafka.BrokerID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.found[id] = true
}

// foreign reports whether an error means that the location belongs to another cluster.
func foreign(err error) bool {
	_, is := errors.AsType[*bucket.OwnerError](err)
	return is
}

// confirmShared checks that this broker uses the same location as the rest of the cluster, and that the cluster owns it. The probe objects do not show
// the owner, because two clusters can have the same broker IDs.
//
// The location must have the probe objects of a majority, because several brokers can have the same mistake. A misconfigured minority does not stop
// the other brokers. A success is not final, because the first tiered partition may be on the misconfigured brokers alone.
func (p *prober) confirmShared(ctx context.Context) error {
	if p.cfg.ConfirmOwner != nil {
		if err := p.cfg.ConfirmOwner(ctx); err != nil {
			return err
		}
	}
	im := p.cfg.Image()
	for _, id := range p.sharers.unconfirmed(im, p.cfg.Self) {
		if err := p.read(ctx, id); err == nil {
			p.sharers.add(id)
		} else if !errors.Is(err, bucket.ErrNotFound) {
			return err
		}
	}
	if peers := p.sharers.unconfirmed(im, p.cfg.Self); peers != nil {
		return fmt.Errorf("%w: the probe objects of brokers %v, such as %s, do not exist", errNotShared, peers, p.key(peers[0]))
	}
	return nil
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
