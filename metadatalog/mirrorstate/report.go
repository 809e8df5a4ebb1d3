package mirrorstate

import (
	"cmp"
	"maps"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

// Report decides a report that ReadReport has accepted. Each topic succeeds or fails independently. The records must be written atomically, so that no
// broker sees a new topic without its entry.
func Report(in Input, r mirror.Report) ([]record.Message, mirror.ReportResult, *errcode.Error) {
	d := &decision{Input: in, name: r.Mirror}
	result := mirror.ReportResult{Rejected: map[string]string{}}
	if len(r.Topics) > 0 {
		m, err := d.definition()
		if err != nil {
			return nil, result, err
		}
		selects := TopicSelector(m)
		for _, source := range r.Topics {
			if d.Image.TopicByName(source.Name) == nil {
				err = d.createTopic(m, selects, source)
			} else {
				err = d.followTopic(source)
			}
			if err != nil {
				result.Rejected[source.Name] = cmp.Or(err.Message, err.Code.Message())
			}
		}
	}
	if err := d.storeGroups(r); err != nil {
		return nil, result, err
	}
	if err := d.storeTopicACLs(r.TopicACLs); err != nil {
		return nil, result, err
	}
	d.storeStopPoints(r.Sealed)
	d.storeSuspicions(r.Suspects)
	d.storeRepairs(r.Repaired)
	return d.records, result, nil
}

func (d *decision) createTopic(m mirror.Mirror, selects func(string) bool, source mirror.SourceTopic) *errcode.Error {
	entry, err := d.checkNewMember(m, source)
	if err != nil {
		return err
	}
	if !selects(source.Name) { // The coordinator may not have seen the latest patterns.
		return invalid("The patterns of mirror %s do not select topic %.249q.", d.name, source.Name)
	}
	more := usage{1, source.Partitions}
	if err := d.checkRoom(more); err != nil {
		return err
	}
	id, records, err := d.Controller.CreateTopic(source.Name, source.Partitions, m.ReplicationFactor, source.Set)
	if err != nil {
		return err
	}
	d.occupy(more)
	d.add(Topics.Put(id, entry))
	for _, p := range slices.Compact(slices.Sorted(slices.Values(source.Trimmed))) {
		if 0 <= p && int(p) < source.Partitions {
			d.add(Partitions.Put(statetable.Partition{Topic: id, Partition: p}, mirror.Partition{AcceptGapAt: new(kafka.Offset(0))}))
		}
	}
	d.add(records...)
	return nil
}

// followTopic applies the source's partition count and configs. They are independent, so that a rejected config does not keep a new partition from being
// mirrored.
func (d *decision) followTopic(source mirror.SourceTopic) *errcode.Error {
	t, err := d.mirroringTopic(source.Name)
	if err != nil {
		return err
	}
	if !t.entry.SourceID.IsZero() && !source.ID.IsZero() && t.entry.SourceID != source.ID {
		return invalid("Source topic %s has ID %s, but the mirrored topic had ID %s.", t.Name, source.ID, t.entry.SourceID)
	}
	return cmp.Or(d.followPartitions(t, source.Partitions), d.followConfigs(t, source))
}

func (d *decision) followPartitions(t member, total int) *errcode.Error {
	if total <= t.PartitionCount() {
		return nil
	}
	more := usage{partitions: total - t.PartitionCount()}
	if err := d.checkRoom(more); err != nil {
		return err
	}
	records, err := d.Controller.AddPartitions(t.Name, total)
	if err != nil {
		return err
	}
	d.occupy(more)
	d.add(records...)
	return nil
}

// followConfigs stores the source's values only together with the configs that follow from them, so that the coordinator retries a rejected change.
func (d *decision) followConfigs(t member, source mirror.SourceTopic) *errcode.Error {
	next := t.entry
	if source.Configs != nil {
		next.Configs = source.Configs
	}
	if err := checkTopicEntrySize(next); err != nil {
		return err
	}
	records, err := d.Controller.SetConfigs(t.Name, source.Set)
	if err != nil {
		return err
	}
	d.add(records...)
	if !maps.Equal(next.Configs, t.entry.Configs) {
		d.add(Topics.Put(t.ID, next))
	}
	return nil
}

// storeStopPoints stores the first stop point of each partition, and promotes the topics that then have all of them. It ignores reports that do not
// apply, because leaders repeat a report until they see its result. It decodes only the entries of the reported topics.
func (d *decision) storeStopPoints(sealed []mirror.SealedPartition) {
	entries := make(map[kafka.TopicID]mirror.Topic)
	stopped := make(map[statetable.Partition]bool, len(sealed))
	var reported []member
	for _, s := range sealed {
		topic := d.Image.Topic(s.TopicID)
		if topic == nil {
			continue
		}
		entry, known := entries[topic.ID]
		if !known {
			entry, _ = topicEntry(d.Image, topic.ID)
			entries[topic.ID] = entry
		}
		if entry.Mirror != d.name || entry.Phase != mirror.Sealing {
			continue
		}
		if !known {
			reported = append(reported, member{topic, entry})
		}
		key := statetable.Partition{Topic: topic.ID, Partition: s.Partition}
		if p := topic.Partition(s.Partition); p == nil || p.LeaderEpoch != s.LeaderEpoch || stopped[key] {
			continue
		}
		stopped[key] = true
		if stored := partitionEntry(d.Image, key); stored.Stop == nil {
			stored.Stop = &s.StopPoint
			d.add(Partitions.Put(key, stored))
			if s.ResetOffset > 0 {
				d.add(Resets.Put(key, kafka.ProducerReset{Offset: s.ResetOffset, LeaderEpoch: d.startLeaderEpoch(topic, s.Partition)}))
			}
		}
	}
	for _, t := range reported {
		if allStopped(d.Image, t.Topic, stopped) {
			t.entry.Phase, t.entry.SinceMs = mirror.Promoted, d.NowMs
			d.add(Topics.Put(t.ID, t.entry))
		}
	}
}

// allStopped reports whether each partition has a stop point, either in the image or in stopped. Most calls end in the first pass, which decodes nothing.
// That pass goes backward, because leaders tend to report in ascending order.
func allStopped(im *image.Image, topic *image.Topic, stopped map[statetable.Partition]bool) bool {
	var stored []statetable.Partition
	for id := topic.PartitionCount() - 1; id >= 0; id-- {
		switch key := (statetable.Partition{Topic: topic.ID, Partition: kafka.PartitionID(id)}); {
		case stopped[key]:
		case Partitions.Has(im, key):
			stored = append(stored, key)
		default:
			return false
		}
	}
	for _, key := range stored {
		if partitionEntry(im, key).Stop == nil {
			return false
		}
	}
	return true
}
