package handler

import (
	"context"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/share"
	"kvorum/protocol/errcode"
)

// shareGroupHeartbeat handles ShareGroupHeartbeat (key 76, version 1; KafkaApis.handleShareGroupHeartbeat). A share group member sends it to keep its
// membership alive and to receive its assignment.
func (h *Handlers) shareGroupHeartbeat(ctx context.Context, c *call, req *kmsg.ShareGroupHeartbeatRequest) kmsg.Response {
	if err := c.checkShareMember(ctx, req); err != nil {
		res := share.ErrorResponse(err)
		res.Version = req.Version
		return res
	}
	defer c.beginWait()()
	return h.cfg.ShareGroups.ShareGroupHeartbeat(ctx, c.client(), req)
}

// maxHeartbeatMemberIDLen is the length of a UUID string. Members generate their own IDs.
const maxHeartbeatMemberIDLen = 36

func (c *call) checkShareMember(ctx context.Context, req *kmsg.ShareGroupHeartbeatRequest) error {
	switch {
	case !c.servesShares():
		return errcode.UnsupportedVersion.Err()
	case !c.mayGroup(kmsg.ACLOperationRead, req.GroupID):
		return errcode.GroupAuthorizationFailed.Err()
	case req.MemberID == "" || len(utf16.Encode([]rune(req.MemberID))) > maxHeartbeatMemberIDLen:
		return errcode.InvalidRequest.Err()
	}
	for _, topic := range req.SubscribedTopicNames {
		if !c.mayTopic(kmsg.ACLOperationDescribe, topic) {
			return errcode.TopicAuthorizationFailed.Err()
		}
	}
	return nil
}
