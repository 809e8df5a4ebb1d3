package core

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// FetchOffsets returns the committed offsets of the requested topics, or of all topics if Topics is nil. It works for groups of every type. A group
// that does not exist has no offsets, which is not an error. If stable is set, a partition with an offset in an open transaction returns
// UNSTABLE_OFFSET_COMMIT.
//
// Topics are looked up by name, and the handler has already resolved IDs to names. If the request also has a topic ID, offsets of a different topic
// with the same name are not returned. A request for all topics includes the offsets of retained topics, which have an ID but no name.
func (s *State) FetchOffsets(q *kmsg.OffsetFetchRequestGroup, stable bool) kmsg.OffsetFetchResponseGroup {
	a := kmsg.NewOffsetFetchResponseGroup()
	a.Group = q.Group
	if o := s.modern(q.Group); o != nil {
		if code := o.MayFetch(q.MemberID, q.MemberEpoch); code != errcode.None {
			a.ErrorCode = int16(code)
			return a
		}
	}
	if q.Topics == nil {
		a.Topics = s.fetchAll(q.Group, stable)
		return a
	}
	for _, topic := range q.Topics {
		r := kmsg.NewOffsetFetchResponseGroupTopic()
		r.Topic, r.TopicID = topic.Topic, topic.TopicID
		r.Partitions = make([]kmsg.OffsetFetchResponseGroupTopicPartition, 0, len(topic.Partitions))
		for _, p := range topic.Partitions {
			key := string(offsetRef{q.Group, topic.Topic, kafka.PartitionID(p)}.key())
			c := s.offsets.Find(key)
			if c != nil && !c.TopicID.IsZero() && topic.TopicID != [16]byte{} && c.TopicID != topic.TopicID {
				c = nil // the offset belongs to a deleted topic whose name has been reused
			}
			if c == nil {
				c = s.retainedFor(q.Group, topic.TopicID, p)
			}
			r.Partitions = append(r.Partitions, s.partitionResponse(p, key, c, stable))
		}
		a.Topics = append(a.Topics, r)
	}
	return a
}

func (s *State) fetchAll(group string, stable bool) []kmsg.OffsetFetchResponseGroupTopic {
	topics := s.fetchRetained(group, stable) // listed first, so that later commits take precedence
	s.eachOffset(group, func(key string, c *Committed) bool {
		ref := parseOffsetKey(key)
		if n := len(topics); n == 0 || topics[n-1].Topic != ref.topic {
			topics = append(topics, kmsg.OffsetFetchResponseGroupTopic{Topic: ref.topic, TopicID: c.TopicID})
		}
		r := &topics[len(topics)-1]
		r.Partitions = append(r.Partitions, s.partitionResponse(int32(ref.partition), key, c, stable))
		return true
	})
	return topics
}

// partitionResponse returns the response for one partition. c is nil if the partition has no committed offset.
func (s *State) partitionResponse(partition int32, key string, c *Committed, stable bool) kmsg.OffsetFetchResponseGroupTopicPartition {
	r := kmsg.OffsetFetchResponseGroupTopicPartition{Partition: partition, Offset: -1, LeaderEpoch: -1, Metadata: new("")}
	switch {
	case stable && s.isPending(key):
		r.ErrorCode = int16(errcode.UnstableOffsetCommit)
	case c != nil:
		r.Offset, r.LeaderEpoch, r.Metadata = int64(c.Offset), int32(c.LeaderEpoch), &c.Metadata
	}
	return r
}
