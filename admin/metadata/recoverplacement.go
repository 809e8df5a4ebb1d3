package metadata

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"kvorum/admin/advice"
	"kvorum/broker/quorumrecovery"
	"kvorum/broker/storage/logdirs"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// This file finds the logs of partitions that were reassigned or added after the selected copy was made. A stopped broker shows them in its directories,
// and a running broker reports them. If the operator has selected an older copy, the latest copy shows where to ask, and stands in for the other brokers.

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
	// unusable are the brokers that may have a log, but cannot serve it: it has no readable topic ID, or the broker did not report it.
	unusable map[logKey][]kafka.BrokerID
	// counts is the number of partitions that the logs imply, for the topics that have more than in the copy.
	counts map[kafka.TopicID]kafka.PartitionID
	// complete are the brokers for which holders has every log. listed are the brokers whose logs are known only from their directories.
	complete, listed map[kafka.BrokerID]bool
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
// retained has the logs of deleted topics on running brokers.
func (p *RecoveryPlan) locateLogs(retained map[kafka.BrokerID][]logdirs.RetainedLog) *logLocations {
	l := &logLocations{
		holders: map[logKey][]kafka.BrokerID{}, unusable: map[logKey][]kafka.BrokerID{}, counts: map[kafka.TopicID]kafka.PartitionID{},
		complete: map[kafka.BrokerID]bool{}, listed: map[kafka.BrokerID]bool{},
	}
	for _, b := range p.Brokers { // in ascending order
		ahead := p.brokerStates.Ahead[b.ID]
		switch {
		case ahead && !b.stopped:
			for key, ends := range p.ends {
				if end, reported := ends[b.ID]; reported && end != noLog {
					l.add(p.selected.Topic(key.topic), key.partition, b.ID)
				}
			}
			p.locateRetained(l, b.ID, retained[b.ID])
		case ahead && !slices.Contains(p.Unverified, b.ID):
			l.complete[b.ID] = p.locateInDirectories(l, b)
			l.listed[b.ID] = l.complete[b.ID] || b.lostMetadata
		}
		if !l.listed[b.ID] && p.latest != p.selected && (ahead || p.brokerStates.Gone[b.ID]) {
			l.complete[b.ID] = ahead && b.Offset <= p.latest.At().Offset
			p.locateInLatest(l, b.ID)
		}
	}
	return l
}

// locateInLatest adds the replicas that the latest copy assigns to a broker. The broker's own report takes precedence, because the latest copy can be a
// branch of a fork that the broker never followed.
func (p *RecoveryPlan) locateInLatest(l *logLocations, broker kafka.BrokerID) {
	for t := range p.latest.Topics() {
		for id, part := range t.Partitions() {
			switch key := (logKey{t.ID, id}); {
			case !isReplica(part, broker):
			case p.ends[key][broker] == noLog:
				l.unusable[key] = append(l.unusable[key], broker)
			default:
				l.add(p.selected.Topic(t.ID), id, broker)
			}
		}
	}
}

// locateRetained adds the logs of deleted topics. The broker restores such a log when its topic exists again.
func (p *RecoveryPlan) locateRetained(l *logLocations, broker kafka.BrokerID, logs []logdirs.RetainedLog) {
	for _, log := range logs {
		l.add(p.selected.Topic(log.TopicID), log.Partition, broker)
	}
}

// locateInDirectories adds the logs in a stopped broker's directories. It reports whether those include every directory that the broker has registered.
func (p *RecoveryPlan) locateInDirectories(l *logLocations, b RecoveryBroker) (complete bool) {
	directories, registration := slices.Clone(p.bare), p.selected.Broker(b.ID)
	if !b.lostMetadata { // Otherwise, a directory with a metadata log is an old copy.
		registration = cmp.Or(p.latest.Broker(b.ID), registration)
		for _, c := range p.Copies {
			if c.stoppedNode && c.logs != nil {
				directories = append(directories, *c.logs)
			}
		}
	}
	var read []kafka.DirectoryID
	for _, d := range directories {
		if d.meta.NodeID != kafka.NodeID(b.ID) {
			continue
		}
		read = append(read, d.meta.DirectoryID)
		for _, log := range d.partitions {
			if !log.topicID.IsZero() {
				l.add(p.selected.Topic(log.topicID), log.Partition, b.ID)
			} else if t := p.selected.TopicByName(log.Topic); t != nil {
				key := logKey{t.ID, log.Partition}
				l.unusable[key] = append(l.unusable[key], b.ID)
			}
		}
		p.locateRetained(l, b.ID, d.retained)
	}
	return registration != nil && !slices.ContainsFunc(registration.Directories, func(id kafka.DirectoryID) bool { return !slices.Contains(read, id) })
}

// isAbsent reports whether a broker is proven to have no log of a partition. The latest copy proves nothing about a topic that it lacks.
func (p *RecoveryPlan) isAbsent(l *logLocations, key logKey, broker kafka.BrokerID) bool {
	return l.complete[broker] && (l.listed[broker] || p.latest.Topic(key.topic) != nil) &&
		!slices.Contains(l.holders[key], broker) && !slices.Contains(l.unusable[key], broker)
}

// countUnplacedLosses returns the number of lost brokers whose replicas are unknown, including brokers that no copy has. That is all of them if a
// broker has lost its metadata log, because every copy may then predate a reassignment.
func (p *RecoveryPlan) countUnplacedLosses(declared []kafka.BrokerID) int {
	if !slices.ContainsFunc(p.Brokers, func(b RecoveryBroker) bool { return b.lostMetadata }) {
		return 0
	}
	lost := map[kafka.BrokerID]bool{}
	for _, id := range declared {
		lost[id] = true
	}
	for _, b := range p.Brokers {
		if !p.brokerStates.Gone[b.ID] {
			delete(lost, b.ID)
		}
	}
	return len(lost)
}

func isReplica(part *image.Partition, broker kafka.BrokerID) bool {
	return part != nil && slices.Contains(part.Replicas, broker)
}

// relocate sets the plan's image to the selected copy with every partition on the brokers that have its logs. unplacedLosses is the result of
// countUnplacedLosses.
func (p *RecoveryPlan) relocate(l *logLocations, unplacedLosses int) error {
	var changed []*record.PartitionRecord
	p.Relocated, p.unplacedLosses = nil, map[logKey]int{}
	for m := range p.selected.Records(0) {
		old, is := m.Record.(*record.PartitionRecord)
		if !is {
			continue
		}
		key := logKey{old.TopicID, old.PartitionID}
		w := quorumrecovery.Whereabouts{Holders: l.holders[key]}
		for _, id := range old.Replicas {
			if p.isAbsent(l, key, id) {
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
	d, replicas := image.NewDelta(p.selected), map[kafka.BrokerID]bool{}
	for _, r := range changed {
		if err := d.Replay(r); err != nil {
			return err
		}
		p.Relocated = append(p.Relocated, fmt.Sprintf("%s-%d", p.selected.Topic(r.TopicID).Name, r.PartitionID))
		key := logKey{r.TopicID, r.PartitionID}
		p.unplacedLosses[key] = unplacedLosses
		for _, id := range l.unusable[key] { // Its log may only be offline, and becomes a stray.
			if !slices.Contains(r.Replicas, id) {
				p.unplacedLosses[key]++
			}
		}
		for _, id := range r.Replicas {
			replicas[id] = true
		}
	}
	// A lost replica does not register again. Without a registration that marks it as lost, the election would wait for it.
	for m := range p.latest.Records(0) {
		if r, is := m.Record.(*record.RegisterBrokerRecord); is && replicas[r.BrokerID] && p.brokerStates.Gone[r.BrokerID] && p.selected.Broker(r.BrokerID) == nil {
			if err := d.Replay(r); err != nil {
				return err
			}
		}
	}
	p.image = d.Apply(p.selected.At())
	return nil
}

// findMissing lists the partitions that would start empty, and refuses the recovery unless the operator accepts that. Their records may be on a broker
// that the copy does not know, and producers would then reuse their offsets. The files cannot tell this from a topic that was deleted and purged.
func (p *RecoveryPlan) findMissing(l *logLocations, acceptLoss bool) {
	p.Missing = nil
	for t := range p.image.TopicsByName("") {
		if p.latest.Topic(t.ID) == nil { // The topic is known to have been deleted.
			continue
		}
		for id, part := range t.Partitions() {
			key := logKey{t.ID, id}
			left := slices.DeleteFunc(slices.Clone(part.Replicas), func(b kafka.BrokerID) bool { return p.brokerStates.Gone[b] })
			empty := len(left) > 0 && !slices.ContainsFunc(left, func(b kafka.BrokerID) bool { return !l.listed[b] && p.ends[key][b] != noLog })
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
