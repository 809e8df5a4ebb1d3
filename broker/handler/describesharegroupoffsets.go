package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	sharestate "kvorum/broker/coordinator/share/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// EndOffsets looks up the end offsets of partitions on whichever brokers lead them.
type EndOffsets interface {
	// EndOffsets returns the high watermark of each partition, or a protocol error.
	EndOffsets(context.Context, []kafka.TopicPartition) ([]kafka.Offset, []error)
}

// describeShareGroupOffsets handles DescribeShareGroupOffsets (key 90, versions 0 and 1; KafkaApis.handleDescribeShareGroupOffsetsRequest). It
// returns the start offsets of share groups, and from v1 their lag. A null topic list means all partitions that the group has started to consume.
func (h *Handlers) describeShareGroupOffsets(ctx context.Context, c *call, req *kmsg.DescribeShareGroupOffsetsRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.DescribeShareGroupOffsetsResponse)
	res.Groups = []kmsg.DescribeShareGroupOffsetsResponseGroup{}
	defer c.beginWait()()
	for i := range req.Groups {
		g := kmsg.NewDescribeShareGroupOffsetsResponseGroup()
		switch g.GroupID = req.Groups[i].GroupID; {
		case !c.servesShares():
			g.ErrorCode = int16(errcode.UnsupportedVersion)
		case !c.mayGroup(kmsg.ACLOperationDescribe, g.GroupID):
			g.ErrorCode = int16(errcode.GroupAuthorizationFailed)
		default:
			var code errcode.Code
			if g.Topics, code = c.sharedOffsets(ctx, &req.Groups[i]); code != errcode.None {
				g.ErrorCode, g.ErrorMessage = withMessage(code)
			}
		}
		res.Groups = append(res.Groups, g)
	}
	return res
}

// sharedOffsets returns the offsets of one share group.
func (c *call) sharedOffsets(ctx context.Context, q *kmsg.DescribeShareGroupOffsetsRequestGroup) (
	topics []kmsg.DescribeShareGroupOffsetsResponseGroupTopic, _ errcode.Code,
) {
	requested := q.Topics
	if requested == nil {
		parts, code := c.cfg.ShareGroups.SharePartitions(ctx, q.GroupID)
		if code != errcode.None {
			return nil, code
		}
		for _, t := range parts {
			if topic := c.image.Topic(t.ID); topic != nil && c.mayTopic(kmsg.ACLOperationDescribe, topic.Name) {
				requested = append(requested, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: topic.Name, Partitions: t.Partitions})
			}
		}
	}
	var queries []sharestate.Op
	var slots []*kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition // the result slot of each query
	topics = make([]kmsg.DescribeShareGroupOffsetsResponseGroupTopic, len(requested))
	for i := range requested {
		t, is := &topics[i], c.image.TopicByName(requested[i].Topic)
		t.Topic, t.Partitions = requested[i].Topic, make([]kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition, len(requested[i].Partitions))
		hidden := !c.mayTopic(kmsg.ACLOperationDescribe, t.Topic)
		for j, n := range requested[i].Partitions {
			p := &t.Partitions[j]
			p.Partition, p.StartOffset, p.Lag = n, -1, -1
			switch {
			case hidden:
				p.ErrorCode, p.ErrorMessage = withMessage(errcode.TopicAuthorizationFailed)
			case is != nil:
				t.TopicID, slots = is.ID, append(slots, p)
				queries = append(queries, sharestate.Op{
					Type: sharestate.Summarize, Part: sharestate.Part{Group: q.GroupID, Topic: is.ID, Partition: n},
				})
			}
		}
	}
	if len(queries) > 0 {
		c.summarize(ctx, queries, slots)
	}
	return topics, errcode.None
}

// summarize fills in the group's start offset and lag for each partition. A partition for which the share coordinator returns no state is reported as
// not consumed.
func (c *call) summarize(ctx context.Context, queries []sharestate.Op, out []*kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition) {
	var read []kafka.TopicPartition
	var lags []func(end kafka.Offset, err error)
	for i, a := range c.cfg.ShareSummaries.Ask(ctx, queries) {
		p := out[i]
		if a.Err != nil {
			continue
		}
		p.StartOffset, p.LeaderEpoch = int64(a.Start), a.LeaderEpoch
		if a.Start < 0 || a.Complete < 0 {
			continue
		}
		read = append(read, kafka.TopicPartition{Topic: c.image.Topic(queries[i].Topic).Name, Partition: kafka.PartitionID(p.Partition)})
		lags = append(lags, func(end kafka.Offset, err error) {
			if p.Lag = int64(end-a.Start) - int64(a.Complete); err != nil {
				p.StartOffset, p.LeaderEpoch, p.Lag = 0, 0, -1 // matches Apache Kafka's response
				p.ErrorCode, p.ErrorMessage = withMessage(errcode.CodeOf(err))
			}
		})
	}
	if len(read) == 0 {
		return
	}
	ends, errs := c.cfg.EndOffsets.EndOffsets(ctx, read)
	for i, note := range lags {
		note(ends[i], errs[i])
	}
}
