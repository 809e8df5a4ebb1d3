package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

// shareGroupHeartbeat handles ShareGroupHeartbeat (key 76, version 1; KafkaApis.handleShareGroupHeartbeat). A share group member sends it to keep its
// membership alive and to receive its assignment.
func (h *Handlers) shareGroupHeartbeat(ctx context.Context, c *call, req *kmsg.ShareGroupHeartbeatRequest) kmsg.Response {
	switch {
	case !c.servesShares():
		return c.failure(errcode.UnsupportedVersion.Err())
	case !c.mayGroup(kmsg.ACLOperationRead, req.GroupID):
		return c.failure(errcode.GroupAuthorizationFailed.Err())
	case !validMemberID(req.MemberID):
		return c.failure(errcode.InvalidRequest.Err())
	case !c.mayDescribeTopics(req.SubscribedTopicNames):
		return c.failure(errcode.TopicAuthorizationFailed.Err())
	}
	defer c.beginWait()()
	return h.cfg.ShareGroups.ShareGroupHeartbeat(ctx, c.client(), req)
}
