package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// offsetForLeaderEpoch handles OffsetForLeaderEpoch (key 23, versions 2 to 4; KIP-101, KIP-279, KIP-320,
// KafkaApis.handleOffsetForLeaderEpochRequest). It returns the end offset of a leader epoch in this leader's log. v3 adds the sender's replica ID.
func (h *Handlers) offsetForLeaderEpoch(_ context.Context, c *call, req *kmsg.OffsetForLeaderEpochRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
	res.Topics = make([]kmsg.OffsetForLeaderEpochResponseTopic, len(req.Topics))
	follower := c.mayCluster(kmsg.ACLOperationClusterAction)
	for i := range req.Topics {
		requested, out := &req.Topics[i], &res.Topics[i]
		out.Topic, out.Partitions = requested.Topic, make([]kmsg.OffsetForLeaderEpochResponseTopicPartition, len(requested.Partitions))
		allowed := follower || c.mayTopic(kmsg.ACLOperationDescribe, requested.Topic)
		for j := range requested.Partitions {
			p, to := &requested.Partitions[j], &out.Partitions[j]
			to.Partition, to.LeaderEpoch, to.EndOffset = p.Partition, int32(kafka.NoEpoch), int64(kafka.NoOffset)
			found, err := kafka.EpochOffset{}, errcode.TopicAuthorizationFailed.Err()
			if allowed {
				tp := kafka.TopicPartition{Topic: requested.Topic, Partition: kafka.PartitionID(p.Partition)}
				found, err = c.epochEnd(tp, kafka.LeaderEpoch(p.CurrentLeaderEpoch), kafka.LeaderEpoch(p.LeaderEpoch))
			}
			if err != nil {
				to.ErrorCode = int16(errcode.CodeOf(err))
				continue
			}
			to.LeaderEpoch, to.EndOffset = int32(found.Epoch), int64(found.Offset)
		}
	}
	return res
}

func (c *call) epochEnd(tp kafka.TopicPartition, current, wanted kafka.LeaderEpoch) (kafka.EpochOffset, error) {
	if c.isRedirected(tp.Topic, tp.Partition) {
		return kafka.EpochOffset{}, errcode.NotLeaderOrFollower.Err()
	}
	p, err := c.cfg.Replicas.Lookup(tp)
	if err != nil {
		return kafka.EpochOffset{}, err
	}
	return p.EpochEnd(current, wanted)
}
