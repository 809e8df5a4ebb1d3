package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

// deleteShareGroupOffsets handles DeleteShareGroupOffsets (key 92, version 0; KafkaApis.handleDeleteShareGroupOffsetsRequest). It deletes the offsets
// that an empty share group has for the given topics.
func (h *Handlers) deleteShareGroupOffsets(ctx context.Context, c *call, req *kmsg.DeleteShareGroupOffsetsRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.DeleteShareGroupOffsetsResponse)
	if res.ErrorCode, res.ErrorMessage = c.checkShareGroupAccess(kmsg.ACLOperationDelete, req.GroupID); res.ErrorCode != 0 {
		return res
	}
	allowed := *req
	allowed.Topics = []kmsg.DeleteShareGroupOffsetsRequestTopic{} // nil would mean all topics
	var rejected []kmsg.DeleteShareGroupOffsetsResponseTopic
	for _, t := range req.Topics {
		if c.mayTopic(kmsg.ACLOperationRead, t.Topic) {
			allowed.Topics = append(allowed.Topics, t)
			continue
		}
		r := kmsg.NewDeleteShareGroupOffsetsResponseTopic()
		r.Topic = t.Topic
		r.ErrorCode, r.ErrorMessage = withMessage(errcode.TopicAuthorizationFailed)
		rejected = append(rejected, r)
	}
	defer c.beginWait()()
	res = h.cfg.ShareGroups.DeleteShareGroupOffsets(ctx, c.client(), &allowed)
	if res.ErrorCode == 0 {
		res.Topics = append(rejected, res.Topics...)
	}
	return res
}
