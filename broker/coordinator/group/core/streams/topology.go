package streams

import (
	"bytes"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/protocol/errcode"
)

// Topology is the application topology that members send when they join.
type Topology = kmsg.StreamsGroupHeartbeatRequestTopology

type subtopology = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology

// Topics returns all topics that a topology refers to, sorted and without duplicates.
func Topics(t *Topology) []string {
	return namesOf(t, func(s *subtopology) []string {
		return slices.Concat(inputs(s), s.RepartitionSinkTopics, names(s.StateChangelogTopics))
	})
}

// required returns the topics that must exist before tasks can be assigned.
func required(t *Topology) []string {
	return namesOf(t, func(s *subtopology) []string { return slices.Concat(inputs(s), names(s.StateChangelogTopics)) })
}

func namesOf(t *Topology, of func(*subtopology) []string) []string {
	list := []string{}
	for i := range t.Subtopologies {
		list = append(list, of(&t.Subtopologies[i])...)
	}
	return kind.SortedSet(list)
}

// inputs returns a subtopology's source topics and repartition source topics.
func inputs(s *subtopology) []string {
	return slices.Concat(s.SourceTopics, names(s.RepartitionSourceTopics))
}

func names(topics []kmsg.TopicInfo) []string {
	list := make([]string, len(topics))
	for i := range topics {
		list[i] = topics[i].Topic
	}
	return list
}

// byID returns the subtopologies sorted by ID.
func byID(t *Topology) []*subtopology {
	list := make([]*subtopology, len(t.Subtopologies))
	for i := range list {
		list[i] = &t.Subtopologies[i]
	}
	slices.SortFunc(list, func(a, b *subtopology) int { return strings.Compare(a.SubtopologyID, b.SubtopologyID) })
	return list
}

// same reports whether two topologies are equal, ignoring the order of their subtopologies.
func same(a, b *Topology) bool {
	return a.Epoch == b.Epoch && slices.EqualFunc(byID(a), byID(b), func(x, y *subtopology) bool {
		return bytes.Equal(appendSubtopology(nil, x), appendSubtopology(nil, y))
	})
}

// checkTopology rejects a topology that is invalid regardless of which topics exist.
func checkTopology(t *Topology) error {
	if t.Epoch < 0 {
		return errcode.New(errcode.StreamsInvalidTopologyEpoch, "The topology epoch is %d, but must not be negative.", t.Epoch)
	}
	parts := byID(t)
	for i, s := range parts {
		if i > 0 && s.SubtopologyID == parts[i-1].SubtopologyID {
			return invalid("The topology has two subtopologies %s.", s.SubtopologyID)
		}
		for _, topic := range s.StateChangelogTopics {
			if topic.NumPartitions != 0 {
				return invalid("Changelog topic %s must have an undefined partition count, but it is set to %d.", topic.Topic, topic.NumPartitions)
			}
		}
		for _, topic := range s.RepartitionSourceTopics {
			if topic.NumPartitions < 0 {
				return invalid("Repartition topic %s cannot have %d partitions.", topic.Topic, topic.NumPartitions)
			}
		}
		for _, c := range s.CopartitionGroups {
			if !within(c.SourceTopics, len(s.SourceTopics)) || !within(c.RepartitionSourceTopics, len(s.RepartitionSourceTopics)) {
				return invalid("A copartition group of subtopology %s has topics that the subtopology does not read.", s.SubtopologyID)
			}
		}
	}
	return nil
}

func invalid(format string, args ...any) error {
	return errcode.New(errcode.StreamsInvalidTopology, format, args...)
}

// within reports whether all indexes are valid for a list of length n.
func within(indexes []int16, n int) bool {
	return !slices.ContainsFunc(indexes, func(i int16) bool { return i < 0 || int(i) >= n })
}
