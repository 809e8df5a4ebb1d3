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
	reject := func(id string, err error) {
		code, message := errcode.From(err)
		g := kmsg.NewShareGroupDescribeResponseGroup()
		g.GroupID, g.ErrorCode, g.ErrorMessage = id, int16(code), message
		res.Groups = append(res.Groups, g)
	}
	allowed := *req
	allowed.GroupIDs = c.describableGroups(req.GroupIDs, c.servesShares(), reject)
	for _, g := range h.cfg.ShareGroups.ShareGroupDescribe(ctx, &allowed).Groups {
		if !c.mayDescribeShareAssignments(&g) {
			reject(g.GroupID, errHiddenAssignment)
			continue
		}
		g.AuthorizedOperations = c.groupOperations(req.IncludeAuthorizedOperations, g.GroupID, g.ErrorCode)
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
