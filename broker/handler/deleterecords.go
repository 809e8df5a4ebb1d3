package handler

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/replica"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// deleteRecords handles DeleteRecords (key 21, versions 0 to 2; KIP-107, KafkaApis.handleDeleteRecordsRequest). It advances log start offsets to the
// requested offsets, where -1 means the high watermark. It responds when every live replica has done the same, or when the request times out.
func (h *Handlers) deleteRecords(ctx context.Context, c *call, req *kmsg.DeleteRecordsRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.DeleteRecordsResponse)
	var in []replica.DeleteRecordsPartition
	var at []*kmsg.DeleteRecordsResponseTopicPartition
	res.Topics = make([]kmsg.DeleteRecordsResponseTopic, len(req.Topics))
	for i := range req.Topics {
		requested, out := &req.Topics[i], &res.Topics[i]
		out.Topic, out.Partitions = requested.Topic, make([]kmsg.DeleteRecordsResponseTopicPartition, len(requested.Partitions))
		allowed := c.mayTopic(kmsg.ACLOperationDelete, requested.Topic)
		for j := range requested.Partitions {
			to := &out.Partitions[j]
			to.Partition, to.LowWatermark = requested.Partitions[j].Partition, int64(kafka.NoOffset)
			if !allowed {
				to.ErrorCode = int16(errcode.TopicAuthorizationFailed)
				continue
			}
			p := replica.DeleteRecordsPartition{Offset: kafka.Offset(requested.Partitions[j].Offset)}
			p.Topic, p.Partition = requested.Topic, kafka.PartitionID(to.Partition)
			in, at = append(in, p), append(at, to)
		}
	}
	timeout := time.Duration(max(0, req.TimeoutMillis)) * time.Millisecond
	endWait := c.beginWait()
	results := h.cfg.Replicas.DeleteRecords(ctx, timeout, in, nil)
	endWait()
	for i, r := range results {
		if h.cfg.RecordsDeleted != nil && (i == 0 || in[i].Topic != in[i-1].Topic) { // A request that timed out has deleted the records too.
			h.cfg.RecordsDeleted(in[i].Topic)
		}
		at[i].ErrorCode, at[i].LowWatermark = int16(errcode.CodeOf(r.Err)), int64(r.LowWatermark)
	}
	return res
}
