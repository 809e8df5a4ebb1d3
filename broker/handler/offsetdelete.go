package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// offsetDelete handles OffsetDelete (key 47, version 0; KIP-496, KafkaApis.handleOffsetDeleteRequest). Unknown topics and partitions are rejected,
// and the rest is passed to the coordinator in one call.
func (h *Handlers) offsetDelete(ctx context.Context, c *call, req *kmsg.OffsetDeleteRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.OffsetDeleteResponse)
	if !c.mayGroup(kmsg.ACLOperationDelete, req.Group) {
		res.ErrorCode = int16(errcode.GroupAuthorizationFailed)
		return res
	}
	accepted := *req
	accepted.Topics = nil
	var at resultSlots
	for i := range req.Topics {
		requested := &req.Topics[i]
		res.Topics = append(res.Topics, kmsg.OffsetDeleteResponseTopic{
			Topic: requested.Topic, Partitions: make([]kmsg.OffsetDeleteResponseTopicPartition, len(requested.Partitions)),
		})
		out := res.Topics[i].Partitions
		t, code := c.groupTopic(false, requested.Topic, kafka.ZeroUUID, errcode.None)
		topic := kmsg.OffsetDeleteRequestTopic{Topic: requested.Topic}
		for j, p := range requested.Partitions {
			out[j].Partition = p.Partition
			if at.accept(t, code, p.Partition, &out[j].ErrorCode) {
				topic.Partitions = append(topic.Partitions, p)
			}
		}
		if len(topic.Partitions) > 0 {
			accepted.Topics = append(accepted.Topics, topic)
		}
	}
	endWait := c.beginWait()
	resp := h.cfg.Groups.OffsetDelete(ctx, c.client(), &accepted)
	endWait()
	if resp.ErrorCode != 0 {
		res.ErrorCode, res.Topics = resp.ErrorCode, nil
		return res
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			*at[0], at = p.ErrorCode, at[1:]
		}
	}
	return res
}
