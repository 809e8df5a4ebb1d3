package streams

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
)

func topologyValue(t *Topology) []byte {
	b := kbin.AppendInt32(kind.NewValue(), t.Epoch)
	b = kbin.AppendCompactArrayLen(b, len(t.Subtopologies))
	for i := range t.Subtopologies {
		b = appendSubtopology(b, &t.Subtopologies[i])
	}
	return append(b, 0)
}

func appendSubtopology(b []byte, s *subtopology) []byte {
	b = appendStrings(kbin.AppendCompactString(b, s.SubtopologyID), s.SourceTopics)
	b = appendTopics(appendStrings(b, s.SourceTopicRegex), s.StateChangelogTopics)
	b = appendTopics(appendStrings(b, s.RepartitionSinkTopics), s.RepartitionSourceTopics)
	b = kbin.AppendCompactArrayLen(b, len(s.CopartitionGroups))
	for _, c := range s.CopartitionGroups {
		for _, indexes := range [][]int16{c.SourceTopics, c.SourceTopicRegex, c.RepartitionSourceTopics} {
			b = kind.AppendList(b, indexes, kbin.AppendInt16)
		}
		b = append(b, 0)
	}
	return append(b, 0)
}

func appendTopics(b []byte, topics []kmsg.TopicInfo) []byte {
	b = kbin.AppendCompactArrayLen(b, len(topics))
	for _, t := range topics {
		b = kbin.AppendInt32(kbin.AppendCompactString(b, t.Topic), t.NumPartitions)
		b = kbin.AppendCompactArrayLen(kbin.AppendInt16(b, t.ReplicationFactor), len(t.Configs))
		for _, c := range t.Configs {
			b = append(kbin.AppendCompactString(kbin.AppendCompactString(b, c.Key), c.Value), 0)
		}
		b = append(b, 0)
	}
	return b
}

// readTopology decodes a topology value. A tombstone yields nil.
func readTopology(b []byte) (*Topology, error) {
	t, err := kind.ReadValue(b, func(r *kbin.Reader) *Topology {
		return &Topology{Epoch: r.Int32(), Subtopologies: kind.ReadStructs(r, readSubtopology)}
	})
	if t == nil || err != nil {
		return nil, err
	}
	return t, checkTopology(t)
}

func readSubtopology(r *kbin.Reader) subtopology {
	s := subtopology{SubtopologyID: r.CompactString(), SourceTopics: kind.ReadStrings(r), SourceTopicRegex: kind.ReadStrings(r)}
	s.StateChangelogTopics = kind.ReadStructs(r, readTopic)
	s.RepartitionSinkTopics = kind.ReadStrings(r)
	s.RepartitionSourceTopics = kind.ReadStructs(r, readTopic)
	s.CopartitionGroups = kind.ReadStructs(r, func(r *kbin.Reader) (c kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup) {
		c.SourceTopics, c.SourceTopicRegex, c.RepartitionSourceTopics = readIndexes(r), readIndexes(r), readIndexes(r)
		return c
	})
	return s
}

func readTopic(r *kbin.Reader) kmsg.TopicInfo {
	t := kmsg.TopicInfo{Topic: r.CompactString(), NumPartitions: r.Int32(), ReplicationFactor: r.Int16()}
	for _, p := range readPairs(r) {
		t.Configs = append(t.Configs, kmsg.TopicInfoConfig{Key: p.Key, Value: p.Value})
	}
	return t
}

func appendStrings(b []byte, list []string) []byte {
	return kind.AppendList(b, list, kbin.AppendCompactString)
}

func readIndexes(r *kbin.Reader) []int16 { return kind.ReadList(r, (*kbin.Reader).Int16) }
