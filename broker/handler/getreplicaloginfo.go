package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/replica"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errors"
)

// GetReplicaLogInfo (kvorum's own; KIP-966): the active controller asks where the logs
// of this broker's replicas end, to elect the longest one where no replica is left that
// has all that was committed. Whoever may replicate may ask.
func (h *Handlers) getReplicaLogInfo(_ context.Context, c *call, req *protocol.GetReplicaLogInfoRequest) kmsg.Response {
	if !c.mayReplicate() {
		return protocol.Failure(c.Request.Request, errors.ClusterAuthorizationFailed.Err())
	}
	// The epoch comes first: what was read after it is of this process.
	res := &protocol.GetReplicaLogInfoResponse{BrokerEpoch: int64(h.cfg.BrokerEpoch())}
	res.Topics = make([]protocol.GetReplicaLogInfoResponseTopic, len(req.Topics))
	for i := range req.Topics {
		asked, out := &req.Topics[i], &res.Topics[i]
		out.TopicID, out.Partitions = asked.TopicID, make([]protocol.GetReplicaLogInfoResponseTopicPartition, len(asked.Partitions))
		for j, id := range asked.Partitions {
			end, err := h.logEnd(c, asked.TopicID, kafka.PartitionID(id))
			out.Partitions[j] = protocol.GetReplicaLogInfoResponseTopicPartition{
				Partition: id, LastWrittenLeaderEpoch: int32(end.Last.Epoch), CurrentLeaderEpoch: int32(end.Current),
				LogEndOffset: int64(end.Last.Offset), ErrorCode: int16(errors.CodeOf(err)), Epochs: end.Epochs,
				HighWatermark: int64(end.HighWatermark),
			}
		}
	}
	return res
}

func (h *Handlers) logEnd(c *call, topic kafka.TopicID, id kafka.PartitionID) (replica.LogEnd, error) {
	t := c.image.Topic(topic)
	if t == nil {
		return replica.LogEnd{}, errors.UnknownTopicID.Err()
	}
	p, err := h.cfg.Replicas.Lookup(kafka.TopicPartition{Topic: t.Name, Partition: id})
	if err != nil {
		return replica.LogEnd{}, err
	}
	return p.LogEnd()
}
