package handler

import (
	"context"
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// describeTopicPartitions handles DescribeTopicPartitions (key 75, version 0; KIP-966, DescribeTopicPartitionsRequestHandler).
//
// Topics are returned in name order, and an empty list means all topics. A response contains at most max.request.partition.size.limit partitions. If
// more remain, a cursor tells the client where to continue. An unknown topic is an error if the request names it, and is skipped otherwise.
func (h *Handlers) describeTopicPartitions(_ context.Context, c *call, req *kmsg.DescribeTopicPartitionsRequest) kmsg.Response {
	names, err := c.topicsFromCursor(req)
	if err != nil {
		return c.failure(err)
	}
	res := req.ResponseKind().(*kmsg.DescribeTopicPartitionsResponse)
	res.Topics = []kmsg.DescribeTopicPartitionsResponseTopic{}
	var hidden []kmsg.DescribeTopicPartitionsResponseTopic
	left := max(1, min(h.cfg.Broker.DescribedPartitions, int(req.ResponsePartitionLimit)))
	for name := range names {
		if !c.mayTopic(kmsg.ACLOperationDescribe, name) {
			if len(req.Topics) > 0 {
				t := describedTopic(name, errcode.TopicAuthorizationFailed)
				t.IsInternal = false
				hidden = append(hidden, t)
			}
			continue
		}
		if left == 0 {
			res.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: name}
			break
		}
		start := 0
		if req.Cursor != nil && req.Cursor.Topic == name {
			start = int(req.Cursor.Partition)
		}
		topic := c.image.TopicByName(name)
		if topic == nil {
			if len(req.Topics) > 0 {
				absent := describedTopic(name, unknownTopic(name))
				absent.AuthorizedOperations = c.operations(kmsg.ACLResourceTypeTopic, name)
				res.Topics = append(res.Topics, absent)
			}
			continue
		}
		t, next := c.describePartitions(topic, start, left)
		res.Topics = append(res.Topics, t)
		if next >= 0 {
			res.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: name, Partition: int32(next)}
			break
		}
		left -= len(t.Partitions)
	}
	res.Topics = append(res.Topics, hidden...)
	return res
}

// topicsFromCursor returns the topic names to describe in sorted order, starting at the cursor's topic.
func (c *call) topicsFromCursor(req *kmsg.DescribeTopicPartitionsRequest) (iter.Seq[string], *errcode.Error) {
	from := ""
	if req.Cursor != nil {
		from = req.Cursor.Topic
	}
	if req.Cursor != nil && req.Cursor.Partition < 0 {
		return nil, errcode.New(errcode.InvalidRequest, "DescribeTopicPartitionsRequest cursor partition must be valid: %d", req.Cursor.Partition)
	}
	if len(req.Topics) == 0 {
		return func(yield func(string) bool) {
			for t := range c.image.TopicsByName(from) {
				if !yield(t.Name) {
					return
				}
			}
		}, nil
	}
	names := make([]string, 0, len(req.Topics))
	for i := range req.Topics {
		if name := req.Topics[i].Topic; name >= from {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if req.Cursor != nil && (len(names) == 0 || names[0] != from) {
		return nil, errcode.New(errcode.InvalidRequest, "DescribeTopicPartitionsRequest topic list should contain the cursor topic: %s", from)
	}
	return slices.Values(names), nil
}

func describedTopic(name string, code errcode.Code) kmsg.DescribeTopicPartitionsResponseTopic {
	t := kmsg.NewDescribeTopicPartitionsResponseTopic()
	t.Topic, t.ErrorCode, t.AuthorizedOperations = &name, int16(code), noOperations
	t.IsInternal, t.Partitions = kafka.InternalTopic(name), []kmsg.DescribeTopicPartitionsResponseTopicPartition{}
	return t
}

// describePartitions describes up to limit partitions, beginning with partition start. next is the partition to continue with, or -1 if none remain.
func (c *call) describePartitions(topic *image.Topic, start, limit int) (t kmsg.DescribeTopicPartitionsResponseTopic, next int) {
	t = describedTopic(topic.Name, errcode.None)
	t.TopicID, t.AuthorizedOperations = topic.ID, c.operations(kmsg.ACLResourceTypeTopic, topic.Name)
	end := min(topic.PartitionCount(), start+limit)
	for i := start; i < end; i++ {
		p := topic.Partition(kafka.PartitionID(i))
		if p == nil {
			panic("handler: the partitions of topic " + topic.Name + " are not numbered from 0")
		}
		p = c.withCurrentLeader(topic, kafka.PartitionID(i), p)
		out := kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
		out.Partition, out.LeaderID, out.LeaderEpoch = int32(i), int32(p.Leader), int32(p.LeaderEpoch)
		if _, ok := c.endpoint(p.Leader); !ok {
			out.LeaderID = int32(kafka.NoLeader)
		}
		out.Replicas, out.ISR, out.OfflineReplicas = kafka.Int32s(p.Replicas), kafka.Int32s(p.ISR), c.offline(p)
		out.EligibleLeaderReplicas, out.LastKnownELR = kafka.Int32s(p.ELR), kafka.Int32s(p.LastKnownELR)
		t.Partitions = append(t.Partitions, out)
	}
	if end < topic.PartitionCount() {
		return t, end
	}
	return t, -1
}
