package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// offsetCommit handles OffsetCommit (key 8, versions 2 to 10; KafkaApis.handleOffsetCommitRequest).
//
// Unknown topics and partitions are rejected individually, and the rest is passed to the coordinator in one call. v6 adds leader epochs, v7 adds
// static members, and v10 identifies topics by ID.
func (h *Handlers) offsetCommit(ctx context.Context, c *call, req *kmsg.OffsetCommitRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.OffsetCommitResponse)
	denied := errcode.None
	if !c.mayGroup(kmsg.ACLOperationRead, req.Group) {
		denied = errcode.GroupAuthorizationFailed
	}
	res.Topics = make([]kmsg.OffsetCommitResponseTopic, 0, len(req.Topics))
	accepted := *req
	accepted.Topics = nil
	var at resultSlots
	for i := range req.Topics {
		requested := &req.Topics[i]
		res.Topics = append(res.Topics, kmsg.OffsetCommitResponseTopic{
			Topic: requested.Topic, TopicID: requested.TopicID, Partitions: make([]kmsg.OffsetCommitResponseTopicPartition, len(requested.Partitions)),
		})
		out := res.Topics[i].Partitions
		t, code := c.groupTopic(req.Version >= 10, requested.Topic, requested.TopicID, denied)
		var partitions []kmsg.OffsetCommitRequestTopicPartition
		for j, p := range requested.Partitions {
			out[j].Partition = p.Partition
			if at.accept(t, code, p.Partition, &out[j].ErrorCode) {
				partitions = append(partitions, p)
			}
		}
		if len(partitions) > 0 { // The topic ID is stored with the offset, regardless of the request version.
			accepted.Topics = append(accepted.Topics, kmsg.OffsetCommitRequestTopic{Topic: t.Name, TopicID: t.ID, Partitions: partitions})
		}
	}
	if len(accepted.Topics) == 0 && (denied != errcode.None || len(req.Topics) > 0) {
		return res
	}
	defer c.beginWait()()
	for _, t := range h.cfg.Groups.OffsetCommit(ctx, c.client(), &accepted).Topics {
		for _, p := range t.Partitions {
			*at[0], at = p.ErrorCode, at[1:]
		}
	}
	return res
}

// groupTopic resolves a topic in a request about group offsets. It returns an error code if the whole request is denied, the topic is unknown or the client
// may not read it.
func (c *call) groupTopic(byID bool, name string, id kafka.TopicID, denied errcode.Code) (*image.Topic, errcode.Code) {
	if denied != errcode.None {
		return nil, denied
	}
	if byID {
		t := c.image.Topic(id)
		if t == nil {
			return nil, errcode.UnknownTopicID
		}
		name = t.Name
	}
	if !c.mayTopic(kmsg.ACLOperationRead, name) {
		return nil, errcode.TopicAuthorizationFailed
	}
	if t := c.image.TopicByName(name); t != nil {
		return t, errcode.None
	}
	return nil, errcode.UnknownTopicOrPartition
}

// resultSlots holds the error code in the response of each partition that is passed to the coordinator, in request order.
type resultSlots []*int16

// accept adds a partition's slot, given the result of groupTopic, and reports whether it did. Otherwise it fills the slot with an error.
func (s *resultSlots) accept(t *image.Topic, code errcode.Code, partition int32, slot *int16) bool {
	if code == errcode.None && t.Partition(kafka.PartitionID(partition)) == nil {
		code = errcode.UnknownTopicOrPartition
	}
	if *slot = int16(code); code == errcode.None {
		*s = append(*s, slot)
	}
	return code == errcode.None
}
