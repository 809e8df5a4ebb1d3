package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

// consumerGroupDescribe handles ConsumerGroupDescribe (key 69, versions 0 and 1; KafkaApis.handleConsumerGroupDescribe). It hides a group if any
// member is assigned a topic that the client may not describe.
func (h *Handlers) consumerGroupDescribe(ctx context.Context, c *call, req *kmsg.ConsumerGroupDescribeRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
	reject := func(id string, code errcode.Code) {
		g := kmsg.NewConsumerGroupDescribeResponseGroup()
		g.Group, g.ErrorCode = id, int16(code)
		res.Groups = append(res.Groups, g)
	}
	allowed := *req
	allowed.Groups = nil
	for _, id := range req.Groups {
		switch {
		case !c.servesConsumers():
			reject(id, errcode.UnsupportedVersion)
		case !c.mayGroup(kmsg.ACLOperationDescribe, id):
			reject(id, errcode.GroupAuthorizationFailed)
		default:
			allowed.Groups = append(allowed.Groups, id)
		}
	}
	for _, g := range h.cfg.Groups.ConsumerGroupDescribe(ctx, &allowed).Groups {
		if !c.mayDescribeAssignments(&g) {
			reject(g.Group, errcode.TopicAuthorizationFailed)
			message := "The group has described topic(s) that the client is not authorized to describe."
			res.Groups[len(res.Groups)-1].ErrorMessage = &message
			continue
		}
		g.AuthorizedOperations = noOperations
		if req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
			g.AuthorizedOperations = c.operations(kmsg.ACLResourceTypeGroup, g.Group)
		}
		res.Groups = append(res.Groups, g)
	}
	return res
}

// mayDescribeAssignments reports whether the client may describe every topic that is assigned to the group's members.
func (c *call) mayDescribeAssignments(g *kmsg.ConsumerGroupDescribeResponseGroup) bool {
	for i := range g.Members {
		for _, a := range []*kmsg.Assignment{&g.Members[i].Assignment, &g.Members[i].TargetAssignment} {
			for _, t := range a.TopicPartitions {
				if !c.mayTopic(kmsg.ACLOperationDescribe, t.Topic) {
					return false
				}
			}
		}
	}
	return true
}
