package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

// shareGroupDescribe handles ShareGroupDescribe (key 77, version 1; KafkaApis.handleShareGroupDescribe). It hides a group if any member is assigned a
// topic that the client may not describe.
func (h *Handlers) shareGroupDescribe(ctx context.Context, c *call, req *kmsg.ShareGroupDescribeRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.ShareGroupDescribeResponse)
	res.Groups = []kmsg.ShareGroupDescribeResponseGroup{}
	reject := func(id string, code errcode.Code, message *string) {
		g := kmsg.NewShareGroupDescribeResponseGroup()
		g.GroupID, g.ErrorCode, g.ErrorMessage = id, int16(code), message
		res.Groups = append(res.Groups, g)
	}
	allowed := *req
	allowed.GroupIDs = nil
	for _, id := range req.GroupIDs {
		switch {
		case !c.servesShares():
			reject(id, errcode.UnsupportedVersion, nil)
		case !c.mayGroup(kmsg.ACLOperationDescribe, id):
			reject(id, errcode.GroupAuthorizationFailed, nil)
		default:
			allowed.GroupIDs = append(allowed.GroupIDs, id)
		}
	}
	if len(allowed.GroupIDs) == 0 {
		return res
	}
	for _, g := range h.cfg.ShareGroups.ShareGroupDescribe(ctx, &allowed).Groups {
		if !c.mayDescribeShareAssignments(&g) {
			message := "The group has described topic(s) that the client is not authorized to describe."
			reject(g.GroupID, errcode.TopicAuthorizationFailed, &message)
			continue
		}
		if req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
			g.AuthorizedOperations = c.operations(kmsg.ACLResourceTypeGroup, g.GroupID)
		}
		res.Groups = append(res.Groups, g)
	}
	return res
}

// mayDescribeShareAssignments reports whether the client may describe every topic that is assigned to the group's members.
func (c *call) mayDescribeShareAssignments(g *kmsg.ShareGroupDescribeResponseGroup) bool {
	for i := range g.Members {
		for _, t := range g.Members[i].Assignment.TopicPartitions {
			if !c.mayTopic(kmsg.ACLOperationDescribe, t.Topic) {
				return false
			}
		}
	}
	return true
}
