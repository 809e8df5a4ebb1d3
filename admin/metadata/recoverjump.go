package metadata

import (
	"fmt"
	"math"

	"kvorum/broker/quorumrecovery"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// This file chooses the offsets and epochs at which the new quorum starts. The copy can predate an earlier recovery, which has already used the values
// that are one jump above the copy's.

// countLogJumps finds the earlier recoveries in the leader epochs of the logs. They are the only evidence if every metadata log is lost.
func (p *RecoveryPlan) countLogJumps() {
	p.logJumps, p.jumpedLog = 0, ""
	note := func(key logKey, node kafka.NodeID, epoch kafka.LeaderEpoch) {
		part := p.image.Partition(key.topic, key.partition)
		if part == nil {
			return
		}
		if jumps := quorumrecovery.JumpsBetween(part.LeaderEpoch, epoch); jumps > p.logJumps {
			p.logJumps = jumps
			p.jumpedLog = fmt.Sprintf("the log of %s-%d on broker %d has leader epoch %d", p.image.Topic(key.topic).Name, key.partition, node, epoch)
		}
	}
	for _, d := range p.bare {
		for _, log := range d.partitions {
			note(logKey{log.topicID, log.Partition}, d.meta.NodeID, highestEpochIn(d.path, log))
		}
		for _, log := range d.retained {
			note(logKey{log.TopicID, log.Partition}, d.meta.NodeID, log.LeaderEpoch)
		}
	}
	for key, ends := range p.ends {
		for broker, end := range ends {
			note(key, kafka.NodeID(broker), end.Epoch)
		}
	}
}

// firstEpoch returns the epoch of the new quorum's snapshot. It fails if an epoch could overflow.
func (p *RecoveryPlan) firstEpoch() (kafka.LeaderEpoch, error) {
	const limit = math.MaxInt32 - 4*quorumrecovery.Jump
	copied := int64(p.image.At().Epoch)
	known := max(int64(p.highestEpoch), copied+int64(p.logJumps)*quorumrecovery.Jump)
	highest := known
	for t := range p.image.Topics() {
		for _, part := range t.Partitions() {
			highest = max(highest, max(int64(part.LeaderEpoch), int64(part.PartitionEpoch))+known-copied)
		}
	}
	switch {
	case highest <= limit:
		return kafka.LeaderEpoch(known + quorumrecovery.Jump), nil
	case known > int64(p.highestEpoch):
		return 0, fmt.Errorf("%s, which is too close to the maximum epoch: if the log is corrupt, move it out of its log directory", p.jumpedLog)
	}
	return 0, fmt.Errorf("epoch %d is too close to the maximum epoch", highest)
}

// jumpsTo returns the number of jumps that a recovery with the given epoch makes from the copy.
func (p *RecoveryPlan) jumpsTo(epoch kafka.LeaderEpoch) int32 {
	return quorumrecovery.JumpsBetween(p.image.At().Epoch, epoch)
}

// begin sets the recovery's ID and epoch. All other counters jump as often as that epoch does, so a resumed recovery writes the same values.
func (p *RecoveryPlan) begin(id kafka.UUID, epoch kafka.LeaderEpoch) {
	p.brokerStates.EarlierJumps = max(p.logJumps, p.jumpsTo(epoch)-1)
	end := p.image.At().Offset + 1 + kafka.Offset(p.brokerStates.EarlierJumps)*quorumrecovery.Jump
	for _, c := range p.Copies {
		end = max(end, c.EndOffset)
	}
	for _, b := range p.Brokers {
		end = max(end, b.Offset+1)
	}
	p.Recovery, p.NewEpoch, p.NewOffset = id, epoch, quorumrecovery.Begin(end, id)
}

// withProducerIDs returns an image that has a ProducerIDsRecord. A copy that predates the first producer has none, so the IDs would not jump.
func withProducerIDs(im *image.Image) (*image.Image, error) {
	if im.ProducerIDs().Next > 0 {
		return im, nil
	}
	d := image.NewDelta(im)
	if err := d.Replay(&record.ProducerIDsRecord{BrokerID: -1, BrokerEpoch: kafka.NoBrokerEpoch, NextProducerID: 1}); err != nil {
		return nil, err
	}
	return d.Apply(im.At()), nil
}
