package mirrorstate

import (
	"cmp"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/mirror"
)

// truncated returns a partition's entry after a truncation that starts a leader epoch. An accepted gap does not remain: the log can reach its offset
// again, but the operator has not accepted another gap there.
func truncated(old mirror.Partition, p mirror.PartitionOffset, epoch kafka.LeaderEpoch, nowMs int64) mirror.Partition {
	next := mirror.Partition{Truncate: &mirror.Truncation{Offset: p.Offset, LeaderEpoch: epoch}}
	switch {
	case p.Recopy:
		next.Truncate.Offset, next.Truncate.Recopy = 0, &mirror.Recopy{EndOffset: p.Offset, SinceMs: nowMs}
	case old.Suspect != nil && p.Offset > 0:
		next.Suspect = &mirror.Suspicion{EndOffset: min(old.Suspect.EndOffset, p.Offset)}
	}
	return next
}

func isTiered(im *image.Image, topic string) bool {
	value, _ := im.ConfigValue(image.Resource{Type: image.ResourceTopic, Name: topic}, kafka.TieringConfig)
	return kafka.EnablesTiering(value)
}

func hasSuspect(im *image.Image, topic *image.Topic) bool {
	for id := range topic.Partitions() {
		if partitionEntry(im, statetable.Partition{Topic: topic.ID, Partition: id}).Suspect != nil {
			return true
		}
	}
	return false
}

// storeSuspicions ignores the reports that do not apply, because leaders repeat a report until they see its result.
func (d *decision) storeSuspicions(suspects []mirror.SuspectPartition) {
	for _, s := range suspects {
		topic, _ := topicEntry(d.Image, s.TopicID)
		p := d.Image.Partition(s.TopicID, s.Partition)
		if topic.Mirror != d.name || topic.Phase != mirror.Mirroring || p == nil || p.LeaderEpoch != s.LeaderEpoch || s.EndOffset <= 0 {
			continue
		}
		key := statetable.Partition{Topic: s.TopicID, Partition: s.Partition}
		stored := partitionEntry(d.Image, key)
		old := *cmp.Or(stored.Suspect, &mirror.Suspicion{Repairable: true})
		if old.EndOffset < s.EndOffset || old.Repairable && !s.Repairable {
			stored.Suspect = &mirror.Suspicion{EndOffset: max(old.EndOffset, s.EndOffset), Repairable: old.Repairable && s.Repairable}
			d.add(Partitions.Put(key, stored))
		}
	}
}

// storeRepairs records the repaired replicas, and ends a suspicion when all replicas are repaired. It ignores the reports that do not apply.
func (d *decision) storeRepairs(repaired []mirror.RepairedReplica) {
	for _, r := range repaired {
		topic, _ := topicEntry(d.Image, r.TopicID)
		key := statetable.Partition{Topic: r.TopicID, Partition: r.Partition}
		p, stored := d.Image.Partition(r.TopicID, r.Partition), partitionEntry(d.Image, key)
		s := stored.Suspect
		if topic.Mirror != d.name || topic.Phase != mirror.Mirroring || p == nil || s == nil || !s.Repairable || s.EndOffset != r.EndOffset {
			continue
		}
		done := slices.DeleteFunc(slices.Clone(p.Replicas), func(id kafka.BrokerID) bool { return id != r.Broker && !slices.Contains(s.Repaired, id) })
		switch {
		case len(done) == len(p.Replicas):
			stored.Suspect = nil
		case slices.Equal(done, s.Repaired):
			continue
		default:
			s.Repaired = done
		}
		d.add(Partitions.Put(key, stored))
	}
}
