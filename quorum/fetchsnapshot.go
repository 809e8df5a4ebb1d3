package quorum

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// fetchSnapshot serves one chunk of a checkpoint file (KafkaRaftClient.handleFetchSnapshotRequest).
func (c *Controller) fetchSnapshot(listener string, req *kmsg.FetchSnapshotRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.FetchSnapshotResponse)
	if req.ClusterID != nil && *req.ClusterID != c.cfg.ClusterID {
		resp.ErrorCode = int16(errcode.InconsistentClusterID)
		return resp
	}
	if len(req.Topics) != 1 || len(req.Topics[0].Partitions) != 1 {
		resp.ErrorCode = int16(errcode.InvalidRequest)
		return resp
	}
	part := &req.Topics[0].Partitions[0]
	result := kmsg.NewFetchSnapshotResponseTopicPartition()
	result.Partition = part.Partition
	if req.Topics[0].Topic != kafka.MetadataTopic || part.Partition != 0 {
		result.ErrorCode = int16(errcode.UnknownTopicOrPartition)
	} else {
		c.snapshotChunk(&result, part, int(req.MaxBytes))
	}
	topic := kmsg.NewFetchSnapshotResponseTopic()
	topic.Topic = req.Topics[0].Topic
	topic.Partitions = append(topic.Partitions, result)
	resp.Topics = append(resp.Topics, topic)
	if e, ok := c.endpointOf(kafka.NodeID(result.CurrentLeader.LeaderID), listener); ok {
		n := kmsg.NewFetchSnapshotResponseNodeEndpoint()
		n.NodeID, n.Host, n.Port = result.CurrentLeader.LeaderID, e.Host, e.Port
		resp.NodeEndpoints = append(resp.NodeEndpoints, n)
	}
	return resp
}

func (c *Controller) snapshotChunk(result *kmsg.FetchSnapshotResponseTopicPartition, part *kmsg.FetchSnapshotRequestTopicPartition,
	maxBytes int) {
	state := c.state.Load()
	result.CurrentLeader.LeaderID, result.CurrentLeader.LeaderEpoch = int32(state.Leader), int32(state.Epoch)
	result.SnapshotID.EndOffset, result.SnapshotID.Epoch = part.SnapshotID.EndOffset, part.SnapshotID.Epoch
	if code := checkEpoch(state, kafka.LeaderEpoch(part.CurrentLeaderEpoch)); code != errcode.None {
		result.ErrorCode = int16(code)
		return
	}
	id := kafka.EpochOffset{Offset: kafka.Offset(part.SnapshotID.EndOffset), Epoch: kafka.LeaderEpoch(part.SnapshotID.Epoch)}
	chunk, size, err := c.snapshots.ReadChunk(id, part.Position, min(max(maxBytes, 1), maxFetchBytes))
	if err != nil {
		result.ErrorCode = int16(errcode.CodeOf(err))
		return
	}
	result.Position, result.Size, result.Bytes = part.Position, size, chunk
}
