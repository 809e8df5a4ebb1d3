package quorumrecovery

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
)

// Whereabouts is what is known about the location of a partition's logs, apart from the metadata copy.
type Whereabouts struct {
	// Holders are the brokers that have a log of the partition, in ascending order.
	Holders []kafka.BrokerID
	// Absent are the replicas that are proven to have no log. Any other replica may have one.
	Absent []kafka.BrokerID
}

// Relocate corrects a partition for the reassignments that the copy lacks, and returns old if there is nothing to correct. Brokers.Partition then
// chooses the leader from the result. These rules apply:
//
//   - Every broker that has or may have a log is a replica, so that the election compares all logs.
//   - A replica without a log is neither the leader nor in sync. It remains only to preserve the replication factor, and only if it is not running. A
//     running broker would not report a log end, which prevents the comparison.
//   - The holders count as in sync if they have replaced a replica. Otherwise they may have only a leftover log, and the copy's ISR still applies.
func (b Brokers) Relocate(old *record.PartitionRecord, w Whereabouts) *record.PartitionRecord {
	added := without(w.Holders, old.Replicas)
	if len(w.Holders) == 0 || len(added) == 0 && len(w.Absent) == 0 {
		return old
	}
	if len(added) > 0 { // Starting at another broker for each partition spreads the preferred leaders.
		first := int(old.PartitionID) % len(added)
		added = slices.Concat(added[first:], added[:first])
	}
	next := *old
	next.Replicas, next.AddingReplicas, next.RemovingReplicas = slices.Concat(without(old.Replicas, w.Absent), added), nil, nil
	for _, id := range w.Absent {
		if len(next.Replicas) < len(old.Replicas)-len(old.AddingReplicas) && (b.Stopped[id] || b.Gone[id]) {
			next.Replicas = append(next.Replicas, id)
		}
	}
	if len(w.Absent) > 0 {
		next.ISR = slices.Concat(w.Holders, without(old.ISR, slices.Concat(w.Holders, w.Absent)))
		next.EligibleLeaderReplicas, next.LastKnownELR = nil, nil
		if !slices.Contains(next.ISR, old.Leader) {
			next.Leader = next.ISR[0]
		}
	}
	if len(old.Directories) > 0 {
		next.Directories = make([]kafka.DirectoryID, len(next.Replicas))
		for i, id := range next.Replicas {
			next.Directories[i] = kafka.DirectoryUnassigned // The broker reports the directory when it opens the log.
			if j := slices.Index(old.Replicas, id); j >= 0 && !slices.Contains(w.Absent, id) {
				next.Directories[i] = old.Directories[j]
			}
		}
	}
	return &next
}

// Added returns a partition that was added to a topic after the copy was made. It has the replication factor of sibling, another partition of the topic,
// if enough brokers are available. Without holders, it is an empty partition with the replicas of sibling.
func (b Brokers) Added(sibling *record.PartitionRecord, id kafka.PartitionID, holders []kafka.BrokerID) *record.PartitionRecord {
	replicas := without(sibling.Replicas, sibling.AddingReplicas)
	empty := &record.PartitionRecord{TopicID: sibling.TopicID, PartitionID: id, Replicas: replicas, ISR: replicas, Leader: replicas[0]}
	if len(sibling.Directories) > 0 {
		empty.Directories = slices.Repeat([]kafka.DirectoryID{kafka.DirectoryUnassigned}, len(replicas))
	}
	return b.Relocate(empty, Whereabouts{Holders: holders, Absent: without(replicas, holders)})
}

// without returns the elements of ids that are not in others.
func without(ids, others []kafka.BrokerID) []kafka.BrokerID {
	return slices.DeleteFunc(slices.Clone(ids), func(id kafka.BrokerID) bool { return slices.Contains(others, id) })
}
