package handler

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

// consumerGroupDescribe handles ConsumerGroupDescribe (key 69, versions 0 and 1; KafkaApis.handleConsumerGroupDescribe). It hides a group if any
// member is assigned a topic that the client may not describe.
func (h *Handlers) consumerGroupDescribe(ctx context.Context, c *call, req *kmsg.ConsumerGroupDescribeRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
	reject := func(id string, err error) {
		code, message := errcode.From(err)
		g := kmsg.NewConsumerGroupDescribeResponseGroup()
		g.Group, g.ErrorCode, g.ErrorMessage = id, int16(code), message
		res.Groups = append(res.Groups, g)
	}
	allowed := *req
	allowed.Groups = c.describableGroups(req.Groups, c.servesConsumers(), reject)
	for _, g := range h.cfg.Groups.ConsumerGroupDescribe(ctx, &allowed).Groups {
		if !c.mayDescribeAssignments(&g) {
			reject(g.Group, errHiddenAssignment)
			continue
		}
		g.AuthorizedOperations = c.groupOperations(req.IncludeAuthorizedOperations, g.Group, g.ErrorCode)
		res.Groups = append(res.Groups, g)
	}
	return res
}

// mayDescribeAssignments reports whether the client may describe every topic that is assigned to the group's members.
func (c *call) mayDescribeAssignments(g *kmsg.ConsumerGroupDescribeResponseGroup) bool {
	for i := range g.Members {
		for _, t := range slices.Concat(g.Members[i].Assignment.TopicPartitions, g.Members[i].TargetAssignment.TopicPartitions) {
			if !c.mayTopic(kmsg.ACLOperationDescribe, t.Topic) {
				return false
			}
		}
	}
	return true
}
