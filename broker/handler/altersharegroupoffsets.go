package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

// alterShareGroupOffsets handles AlterShareGroupOffsets (key 91, version 0; KafkaApis.handleAlterShareGroupOffsetsRequest). It resets the start
// offsets of an empty share group.
func (h *Handlers) alterShareGroupOffsets(ctx context.Context, c *call, req *kmsg.AlterShareGroupOffsetsRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.AlterShareGroupOffsetsResponse)
	if res.ErrorCode, res.ErrorMessage = c.checkShareGroupAccess(kmsg.ACLOperationRead, req.GroupID); res.ErrorCode != 0 {
		return res
	}
	allowed := *req
	allowed.Topics = []kmsg.AlterShareGroupOffsetsRequestTopic{}
	var rejected []kmsg.AlterShareGroupOffsetsResponseTopic
	for _, t := range req.Topics {
		if c.mayTopic(kmsg.ACLOperationRead, t.Topic) {
			allowed.Topics = append(allowed.Topics, t)
			continue
		}
		r := kmsg.NewAlterShareGroupOffsetsResponseTopic()
		if r.Topic = t.Topic; c.image.TopicByName(t.Topic) != nil {
			r.TopicID = c.image.TopicByName(t.Topic).ID
		}
		for _, p := range t.Partitions {
			rp := kmsg.NewAlterShareGroupOffsetsResponseTopicPartition()
			rp.Partition = p.Partition
			rp.ErrorCode, rp.ErrorMessage = withMessage(errcode.TopicAuthorizationFailed)
			r.Partitions = append(r.Partitions, rp)
		}
		rejected = append(rejected, r)
	}
	defer c.beginWait()()
	res = h.cfg.ShareGroups.AlterShareGroupOffsets(ctx, c.client(), &allowed)
	if res.ErrorCode == 0 {
		res.Topics = append(res.Topics, rejected...)
	}
	return res
}

// checkShareGroupAccess returns the error code and message if the client may not modify a share group, or 0 if it may.
func (c *call) checkShareGroupAccess(operation kmsg.ACLOperation, id string) (int16, *string) {
	switch {
	case !c.servesShares():
		return withMessage(errcode.UnsupportedVersion)
	case !c.mayGroup(operation, id):
		return withMessage(errcode.GroupAuthorizationFailed)
	}
	return 0, nil
}

// withMessage returns an error code with its default message, as Apache Kafka does in share group responses.
func withMessage(code errcode.Code) (int16, *string) { return int16(code), new(code.Message()) }
