package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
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
	var at []*int16 // the result slot of each partition passed to the coordinator
	for i := range req.Topics {
		requested := &req.Topics[i]
		res.Topics = append(res.Topics, kmsg.OffsetCommitResponseTopic{
			Topic: requested.Topic, TopicID: requested.TopicID, Partitions: make([]kmsg.OffsetCommitResponseTopicPartition, len(requested.Partitions)),
		})
		out := res.Topics[i].Partitions
		name, code := c.groupTopic(req.Version >= 10, requested.Topic, requested.TopicID)
		if denied != errcode.None {
			code = denied
		}
		topic := kmsg.OffsetCommitRequestTopic{Topic: name, TopicID: requested.TopicID}
		if t := c.image.TopicByName(name); t != nil {
			topic.TopicID = t.ID // stored with the offset, regardless of the request version
		}
		for j := range requested.Partitions {
			out[j].Partition = requested.Partitions[j].Partition
			switch {
			case code != errcode.None:
				out[j].ErrorCode = int16(code)
			case c.image.TopicByName(name).Partition(kafka.PartitionID(out[j].Partition)) == nil:
				out[j].ErrorCode = int16(errcode.UnknownTopicOrPartition)
			default:
				topic.Partitions = append(topic.Partitions, requested.Partitions[j])
				at = append(at, &out[j].ErrorCode)
			}
		}
		if len(topic.Partitions) > 0 {
			accepted.Topics = append(accepted.Topics, topic)
		}
	}
	if len(accepted.Topics) == 0 && (denied != errcode.None || len(req.Topics) > 0) {
		return res
	}
	endWait := c.beginWait()
	resp := h.cfg.Groups.OffsetCommit(ctx, c.client(), &accepted)
	endWait()
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			*at[0], at = p.ErrorCode, at[1:]
		}
	}
	return res
}

// groupTopic resolves the name of a topic in a request about group offsets. It returns an error code if the topic is unknown or the client may not
// read it.
func (c *call) groupTopic(byID bool, name string, id kafka.TopicID) (string, errcode.Code) {
	if byID {
		t := c.image.Topic(id)
		if t == nil {
			return "", errcode.UnknownTopicID
		}
		name = t.Name
	}
	switch {
	case !c.mayTopic(kmsg.ACLOperationRead, name):
		return name, errcode.TopicAuthorizationFailed
	case c.image.TopicByName(name) == nil:
		return name, errcode.UnknownTopicOrPartition
	}
	return name, errcode.None
}
