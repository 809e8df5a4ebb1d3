package metadata

import (
	"fmt"
	"maps"
	"slices"

	"kvorum/admin/internal/advice"
	"kvorum/broker/quorumrecovery"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// This file finds the logs of partitions that were reassigned or added after the selected copy was made. A broker without a metadata log shows them in
// its directories. For the other brokers, the latest copy shows them, if the operator has selected an older one.

// maxAddedPartitions limits the partitions that a recovery adds to a topic, because a directory name can claim any partition number.
const maxAddedPartitions = 100_000

// knownBrokers returns the brokers that can have logs, including those that registered after the selected copy was made.
func (p *RecoveryPlan) knownBrokers() []*image.Broker {
	byID := map[kafka.BrokerID]*image.Broker{}
	for _, d := range p.bare {
		if id := kafka.BrokerID(d.meta.NodeID); len(d.partitions) > 0 {
			byID[id] = &image.Broker{ID: id}
		}
	}
	for _, im := range []*image.Image{p.latest, p.selected} {
		for b := range im.Brokers() {
			byID[b.ID] = b
		}
	}
	var all []*image.Broker
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		all = append(all, byID[id])
	}
	return all
}

// logLocations is the evidence of where the logs of the selected copy's topics are.
type logLocations struct {
	holders map[logKey][]kafka.BrokerID
	// counts is the number of partitions that the logs imply, for the topics that have more than in the copy.
	counts map[kafka.TopicID]kafka.PartitionID
	// complete are the brokers for which holders has every log.
	complete map[kafka.BrokerID]bool
}

func (l *logLocations) add(t *image.Topic, id kafka.PartitionID, broker kafka.BrokerID) {
	if t == nil || int(id) >= t.PartitionCount()+maxAddedPartitions {
		return
	}
	if key := (logKey{t.ID, id}); !slices.Contains(l.holders[key], broker) {
		l.holders[key] = append(l.holders[key], broker)
	}
	if int(id) >= t.PartitionCount() {
		l.counts[t.ID] = max(l.counts[t.ID], id+1)
	}
}

// locateLogs collects the logs of the brokers that may have applied later metadata. A log on any other broker is known to the copy, or is obsolete.
func (p *RecoveryPlan) locateLogs() *logLocations {
	l := &logLocations{holders: map[logKey][]kafka.BrokerID{}, counts: map[kafka.TopicID]kafka.PartitionID{}, complete: map[kafka.BrokerID]bool{}}
	for _, b := range p.Brokers { // in ascending order
		switch ahead := p.brokerStates.Ahead[b.ID]; {
		case b.lostMetadata:
			l.complete[b.ID] = p.locateInDirectories(l, b.ID)
		case p.latest != p.selected && (ahead || p.brokerStates.Gone[b.ID]):
			l.complete[b.ID] = ahead && b.Offset <= p.latest.At().Offset
			for t := range p.latest.Topics() {
				for id, part := range t.Partitions() {
					if slices.Contains(part.Replicas, b.ID) {
						l.add(p.selected.Topic(t.ID), id, b.ID)
					}
				}
			}
		}
	}
	return l
}

// locateInDirectories adds the logs in a broker's bare directories. It reports whether those include every directory that the broker has registered.
func (p *RecoveryPlan) locateInDirectories(l *logLocations, broker kafka.BrokerID) (complete bool) {
	var read []kafka.DirectoryID
	for _, d := range p.bare {
		if d.meta.NodeID != kafka.NodeID(broker) {
			continue
		}
		read = append(read, d.meta.DirectoryID)
		for _, log := range d.partitions {
			t := p.selected.Topic(log.topicID)
			// A log without a topic ID is no reason to assign a replica, but an assigned replica may be able to use it.
			if named := p.selected.TopicByName(log.Topic); log.topicID.IsZero() && named != nil && isReplica(named.Partition(log.Partition), broker) {
				t = named
			}
			l.add(t, log.Partition, broker)
		}
		for _, log := range d.retained { // The broker restores it when its topic exists again.
			l.add(p.selected.Topic(log.TopicID), log.Partition, broker)
		}
	}
	b := p.selected.Broker(broker)
	return b != nil && !slices.ContainsFunc(b.Directories, func(id kafka.DirectoryID) bool { return !slices.Contains(read, id) })
}

func isReplica(part *image.Partition, broker kafka.BrokerID) bool {
	return part != nil && slices.Contains(part.Replicas, broker)
}

// relocate sets the plan's image to the selected copy with every partition on the brokers that have its logs.
func (p *RecoveryPlan) relocate(l *logLocations) error {
	var changed []*record.PartitionRecord
	p.Relocated = nil
	for m := range p.selected.Records(0) {
		old, is := m.Record.(*record.PartitionRecord)
		if !is {
			continue
		}
		w := quorumrecovery.Whereabouts{Holders: l.holders[logKey{old.TopicID, old.PartitionID}]}
		for _, id := range old.Replicas {
			if l.complete[id] && !slices.Contains(w.Holders, id) {
				w.Absent = append(w.Absent, id)
			}
		}
		if next := p.brokerStates.Relocate(old, w); next != old {
			changed = append(changed, next)
		}
		if int(old.PartitionID) == p.selected.Topic(old.TopicID).PartitionCount()-1 {
			for id := old.PartitionID + 1; id < l.counts[old.TopicID]; id++ {
				changed = append(changed, p.brokerStates.Added(old, id, l.holders[logKey{old.TopicID, id}]))
			}
		}
	}
	d := image.NewDelta(p.selected)
	for _, r := range changed {
		if err := d.Replay(r); err != nil {
			return err
		}
		p.Relocated = append(p.Relocated, fmt.Sprintf("%s-%d", p.selected.Topic(r.TopicID).Name, r.PartitionID))
	}
	p.image = d.Apply(p.selected.At())
	return nil
}

// findMissing lists the partitions that would start empty, and refuses the recovery unless the operator accepts that. Their records may be on a broker
// that the copy does not know, and producers would then reuse their offsets. The files cannot tell this from a topic that was deleted and purged.
func (p *RecoveryPlan) findMissing(l *logLocations, acceptLoss bool) {
	listed := map[kafka.BrokerID]bool{}
	for _, b := range p.Brokers {
		listed[b.ID] = b.lostMetadata
	}
	p.Missing = nil
	for t := range p.image.TopicsByName("") {
		if p.latest.Topic(t.ID) == nil { // The topic is known to have been deleted.
			continue
		}
		for id, part := range t.Partitions() {
			key := logKey{t.ID, id}
			left := slices.DeleteFunc(slices.Clone(part.Replicas), func(b kafka.BrokerID) bool { return p.brokerStates.Gone[b] })
			empty := len(left) > 0 && !slices.ContainsFunc(left, func(b kafka.BrokerID) bool { return !listed[b] && p.ends[key][b] != noLog })
			if len(l.holders[key]) == 0 && (empty || p.selected.Partition(t.ID, id) == nil) {
				p.Missing = append(p.Missing, fmt.Sprintf("%s-%d", t.Name, id))
			}
		}
	}
	if len(p.Missing) > 0 && !acceptLoss && p.refusal == nil {
		p.refusal = advice.Errorf(advice.AcceptLoss, "no log was found for %d of the partitions, such as %s: specify all log directories or the running "+
			"brokers, including brokers that were added after the copy was made, or let these partitions start empty if they were deleted or lost",
			len(p.Missing), p.Missing[0])
		p.Problem = p.refusal.Error()
	}
}
