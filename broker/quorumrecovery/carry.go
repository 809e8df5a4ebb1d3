package quorumrecovery

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/record"
)

// producerBlock is the number of producer IDs that one record allocates.
const producerBlock = 1000

// PausesMirrors reports whether the new quorum starts with its mirrors paused. It does if the copy is known to lack changes, because one of them may have
// been a promotion.
func (b Brokers) PausesMirrors() bool { return len(b.Ahead) > 0 }

// Carry converts a record of the recovered metadata copy into the record with which the new quorum starts. It returns nil to drop the record.
// partition converts partition records (see Brokers.Partition). A partition whose replicas are all reachable is unchanged, so its leader is not
// affected.
func (b Brokers) Carry(r record.Record, partition func(*record.PartitionRecord) *record.PartitionRecord) record.Record {
	switch r := r.(type) {
	case *record.RegisterControllerRecord:
		return nil // the new controllers register themselves
	case *record.ProducerIDsRecord:
		// An earlier recovery that changed no leader epoch has left no trace of its producer IDs. Starting at one block per millisecond skips them.
		later := *r
		later.NextProducerID = max(r.NextProducerID, kafka.ProducerID(b.AtMs*producerBlock)) + kafka.ProducerID(b.jump())*producerBlock
		return &later
	case *record.RegisterBrokerRecord:
		// Unfencing a stopped broker that is ahead of the copy triggers the elections that wait for its logs.
		if b.Gone[r.BrokerID] || b.Stopped[r.BrokerID] && b.Ahead[r.BrokerID] {
			fenced := *r
			fenced.Fenced = true
			if b.GivenUp[r.BrokerID] && !image.HasFeature(r.Features, image.FeatureGivenUp) {
				fenced.Features = append(slices.Clone(r.Features), record.FeatureRange{Name: image.FeatureGivenUp, MaxSupportedVersion: 1})
			}
			return &fenced
		}
	case *record.PartitionRecord:
		return partition(r)
	case *record.ConfigRecord:
		if b.PausesMirrors() {
			return mirrorstate.Paused(r)
		}
	}
	return r
}
