package mirroring

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/mirror"
)

// Describe returns the mirrors in this broker's metadata, with the status of the partitions that it leads. It does no I/O.
func (s *Service) Describe(q mirror.Query) mirror.Description {
	latest, led, now := s.applied.Load(), s.led.Load(), time.Now()
	topics := map[string][]mirror.TopicStatus{}
	for id, t := range latest.Topics {
		if topic := latest.image.Topic(id); topic != nil && (q.Mirror == "" || q.Mirror == t.Mirror) {
			status := mirror.TopicStatus{Name: topic.Name, Topic: t, PartitionCount: topic.PartitionCount()}
			if !q.OmitPartitions {
				s.describePartitions(&status, latest, led, topic, now)
			}
			topics[t.Mirror] = append(topics[t.Mirror], status)
		}
	}
	d := mirror.Description{Broker: s.cfg.Self, MetadataOffset: latest.image.At().Offset, Mirrors: []mirror.MirrorStatus{}}
	for _, name := range slices.Sorted(maps.Keys(latest.Mirrors)) {
		if q.Mirror != "" && q.Mirror != name {
			continue
		}
		slices.SortFunc(topics[name], func(a, b mirror.TopicStatus) int { return cmp.Compare(a.Name, b.Name) })
		m := mirror.MirrorStatus{Name: name, Mirror: latest.Mirrors[name], Coordinator: mirrorstate.Coordinator(latest.image, name), TopicStatuses: topics[name]}
		if bytes := led.bytes[name]; bytes != nil {
			m.BrokerBytes = bytes.Load()
		}
		d.Mirrors = append(d.Mirrors, m)
	}
	return d
}

// InvalidEntries returns the stored mirrors and mirror topics that this broker cannot decode.
func (s *Service) InvalidEntries() []statetable.Invalid { return s.applied.Load().Invalid }

func (s *Service) describePartitions(t *mirror.TopicStatus, latest *snapshot, led *ledPartitions, topic *image.Topic, now time.Time) {
	for id := range kafka.PartitionID(t.PartitionCount) {
		key := statetable.Partition{Topic: topic.ID, Partition: id}
		if suspicion := latest.partitions[key].Suspect; suspicion != nil {
			if t.Suspects == nil {
				t.Suspects = map[kafka.PartitionID]mirror.Suspicion{}
			}
			t.Suspects[id] = *suspicion
		}
		if end := latest.partitions[key].RecopyEnd(); end > 0 {
			if t.Recopies == nil {
				t.Recopies = map[kafka.PartitionID]kafka.Offset{}
			}
			t.Recopies[id] = end
		}
		if stop := latest.partitions[key].Stop; stop != nil {
			if t.Stops == nil {
				t.Stops = map[kafka.PartitionID]mirror.StopPoint{}
			}
			t.Stops[id] = *stop
			continue
		}
		// The loop may not have reached this image yet. A status from before a resume or a new leader epoch would be misleading.
		if p := led.partitions[key]; p != nil && p.assignment == latest.assignment(topic, id) {
			t.Partitions = append(t.Partitions, p.progress.load().status(p.assignment, s.cfg.OpenLog(p.name), now))
		}
	}
}
