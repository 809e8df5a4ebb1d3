package controller

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/metadatalog/brokerdefaults"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// This file generates the records for a change of broker state: the broker's own record and the changes to its partitions, in the order in which
// Kafka writes them. When a broker is fenced, it is removed from its partitions first, so that the next controller fences it again if this one fails
// in between. When a broker returns, it is unfenced first, so that no record names a fenced leader.

// The field values of BrokerRegistrationChangeRecord (BrokerRegistrationFencingChange, BrokerRegistrationInControlledShutdownChange) and the record
// versions that introduced the fields. The record is written at the lowest version that can express the change, regardless of the metadata.version.
const (
	fence                int8 = 1
	unfence              int8 = -1
	inControlledShutdown int8 = 1

	changeFenced       int16 = 0
	changeShutdown     int16 = 1
	changeDirectories  int16 = 2
	changeCordonedDirs int16 = 3
)

// checkBrokerEpoch returns STALE_BROKER_EPOCH unless the broker is registered with the given epoch (ClusterControlManager.checkBrokerEpoch).
func checkBrokerEpoch(img *image.Image, id kafka.BrokerID, epoch kafka.BrokerEpoch) (*image.Broker, *errcode.Error) {
	b := img.Broker(id)
	if b == nil {
		return nil, errcode.New(errcode.StaleBrokerEpoch, "No broker registration found for broker id %d", id)
	}
	if b.Epoch != epoch {
		return nil, errcode.New(errcode.StaleBrokerEpoch, "Expected broker epoch %d, but got broker epoch %d", b.Epoch, epoch)
	}
	return b, nil
}

func inISR(id kafka.BrokerID) func(*image.Partition) bool {
	return func(p *image.Partition) bool { return slices.Contains(p.ISR, id) }
}

func inELR(id kafka.BrokerID) func(*image.Partition) bool {
	return func(p *image.Partition) bool { return slices.Contains(p.ELR, id) }
}

func leaderless(p *image.Partition) bool { return p.Leader == kafka.NoLeader }

// fenceBroker removes a broker from every ISR and fences it.
func (p *partitionPass) fenceBroker(b *image.Broker) {
	registration := func() {
		p.changeRegistration(b, changeFenced, func(r *record.BrokerRegistrationChangeRecord) { r.Fenced = fence })
	}
	if planted.Is(planted.RegistrationFirst) {
		registration()
		registration = func() {}
	}
	p.update(removing(b.ID), b.ID, inISR(b.ID))
	registration()
}

// unfenceBroker unfences a broker and elects it, where it is eligible, for partitions that have no leader.
func (p *partitionPass) unfenceBroker(b *image.Broker) {
	p.changeRegistration(b, changeFenced, func(r *record.BrokerRegistrationChangeRecord) { r.Fenced = unfence })
	p.update(adding(b.ID), kafka.NoLeader, leaderless)
}

// beginControlledShutdown marks a broker as in controlled shutdown and moves its leaderships to other brokers.
func (p *partitionPass) beginControlledShutdown(b *image.Broker) {
	p.changeRegistration(b, changeShutdown, func(r *record.BrokerRegistrationChangeRecord) {
		r.InControlledShutdown = inControlledShutdown
	})
	p.update(removing(b.ID), b.ID, inISR(b.ID))
}

// unregisterBroker removes a broker's registration.
func (p *partitionPass) unregisterBroker(b *image.Broker) {
	p.update(removing(b.ID), b.ID, func(part *image.Partition) bool { return inISR(b.ID)(part) || inELR(b.ID)(part) })
	p.records = append(p.records, brokerdefaults.Record(p.img, b.ID, nil)...)
	p.records = append(p.records, message(&record.UnregisterBrokerRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch}))
}

// loseDirectories removes a broker from the partitions in log directories that went offline, and removes those directories from its registration
// (handleDirectoriesOffline). A directory that is not registered, or that was already reported, is ignored. The metadata log cannot express that all
// directories are offline; in that case the broker halts.
func (p *partitionPass) loseDirectories(b *image.Broker, offline []kafka.DirectoryID) {
	lost := func(dir kafka.DirectoryID) bool { return slices.Contains(offline, dir) }
	if !slices.ContainsFunc(b.Directories, lost) {
		return
	}
	p.update(removing(b.ID), b.ID, func(part *image.Partition) bool {
		dir := part.Directory(b.ID)
		return lost(dir) && slices.Contains(b.Directories, dir)
	})
	remaining := slices.DeleteFunc(slices.Clone(b.Directories), lost)
	if len(remaining) == 0 {
		return // an empty list would mean "unchanged"
	}
	p.changeRegistration(b, changeDirectories, func(r *record.BrokerRegistrationChangeRecord) { r.LogDirs = remaining })
}

// cordonDirectories records the directories that must not receive new replicas (KIP-1066, handleDirectoriesCordoned). A nil list means that the
// broker has not reported its cordoned directories yet.
func (p *partitionPass) cordonDirectories(b *image.Broker, cordoned []kafka.DirectoryID) {
	if cordoned == nil || b.CordonedDirectories != nil && sameSet(b.CordonedDirectories, cordoned) {
		return
	}
	p.changeRegistration(b, changeCordonedDirs, func(r *record.BrokerRegistrationChangeRecord) { r.CordonedLogDirs = cordoned })
}

func sameSet(a, b []kafka.DirectoryID) bool {
	in := func(set []kafka.DirectoryID) func(kafka.DirectoryID) bool {
		return func(dir kafka.DirectoryID) bool { return !slices.Contains(set, dir) }
	}
	return !slices.ContainsFunc(a, in(b)) && !slices.ContainsFunc(b, in(a))
}

func (p *partitionPass) changeRegistration(b *image.Broker, version int16, set func(*record.BrokerRegistrationChangeRecord)) {
	r := &record.BrokerRegistrationChangeRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch}
	set(r)
	p.records = append(p.records, record.Message{Record: r, Version: version})
}

// leads reports whether a broker leads any partition.
func leads(img *image.Image, id kafka.BrokerID) bool {
	for _, part := range partitionsOf(img, id) {
		if part.Leader == id {
			return true
		}
	}
	return false
}
