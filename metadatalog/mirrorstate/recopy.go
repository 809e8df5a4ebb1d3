package mirrorstate

import (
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
		if stored := partitionEntry(d.Image, key); stored.Suspect == nil || stored.Suspect.EndOffset < s.EndOffset {
			stored.Suspect = &s.Suspicion
			d.add(Partitions.Put(key, stored))
		}
	}
}
