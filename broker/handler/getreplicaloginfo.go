package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/replica"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// getReplicaLogInfo handles GetReplicaLogInfo (specific to kvorum; KIP-966). The active controller requests the log end offsets of this broker's
// replicas, so that it can elect the longest log if no remaining replica is known to have all committed records. The sender needs permission to
// replicate.
func (h *Handlers) getReplicaLogInfo(_ context.Context, c *call, req *protocol.GetReplicaLogInfoRequest) kmsg.Response {
	// Read the broker epoch first, so that all offsets read afterwards belong to this process.
	res := &protocol.GetReplicaLogInfoResponse{BrokerEpoch: int64(h.cfg.BrokerEpoch())}
	res.Topics = make([]protocol.GetReplicaLogInfoResponseTopic, len(req.Topics))
	for i := range req.Topics {
		requested, out := &req.Topics[i], &res.Topics[i]
		out.TopicID, out.Partitions = requested.TopicID, make([]protocol.GetReplicaLogInfoResponseTopicPartition, len(requested.Partitions))
		for j, id := range requested.Partitions {
			end, err := h.logEnd(c, requested.TopicID, kafka.PartitionID(id), req.RecordsLosses)
			out.Partitions[j] = protocol.GetReplicaLogInfoResponseTopicPartition{
				Partition: id, LastWrittenLeaderEpoch: int32(end.Last.Epoch), CurrentLeaderEpoch: int32(end.Current),
				LogEndOffset: int64(end.Last.Offset), ErrorCode: int16(errcode.CodeOf(err)), Epochs: end.Epochs,
				HighWatermark: int64(end.HighWatermark), Lost: end.Lost, Unflushed: end.Unflushed, Gap: end.Gap,
			}
		}
	}
	return res
}

func (h *Handlers) logEnd(c *call, topic kafka.TopicID, id kafka.PartitionID, recorded bool) (replica.LogEnd, error) {
	t := c.image.Topic(topic)
	if t == nil {
		return replica.LogEnd{}, errcode.UnknownTopicID.Err()
	}
	p, err := h.cfg.Replicas.Lookup(kafka.TopicPartition{Topic: t.Name, Partition: id})
	if err != nil {
		return replica.LogEnd{}, err
	}
	end, err := p.LogEnd()
	if err == nil {
		end.Lost, end.Unflushed = p.LostTail(recorded)
	}
	return end, err
}
