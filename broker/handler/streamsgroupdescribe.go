package handler

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

// streamsGroupDescribe handles StreamsGroupDescribe (key 89, versions 0 and 1; KafkaApis.handleStreamsGroupDescribe). It hides a group entirely if the group
// uses a topic that the client may not describe.
func (h *Handlers) streamsGroupDescribe(ctx context.Context, c *call, req *kmsg.StreamsGroupDescribeRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.StreamsGroupDescribeResponse)
	res.Groups = []kmsg.StreamsGroupDescribeResponseGroup{}
	allowed := *req
	allowed.Groups = nil
	for _, id := range req.Groups {
		switch {
		case !c.servesStreams():
			res.Groups = append(res.Groups, hiddenGroup(id, errcode.UnsupportedVersion.Err()))
		case !c.mayGroup(kmsg.ACLOperationDescribe, id):
			res.Groups = append(res.Groups, hiddenGroup(id, errcode.GroupAuthorizationFailed.Err()))
		default:
			allowed.Groups = append(allowed.Groups, id)
		}
	}
	if len(allowed.Groups) == 0 {
		return res
	}
	for _, g := range h.cfg.Streams.StreamsGroupDescribe(ctx, &allowed).Groups {
		if !c.mayDescribeAll(g.Topology) {
			g = hiddenGroup(g.Group, errcode.New(errcode.TopicAuthorizationFailed,
				"The described group uses topics that the client is not authorized to describe."))
		} else if req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
			g.AuthorizedOperations = c.operations(kmsg.ACLResourceTypeGroup, g.Group)
		}
		res.Groups = append(res.Groups, g)
	}
	return res
}

// hiddenGroup returns a group description that contains only an error.
func hiddenGroup(id string, err error) kmsg.StreamsGroupDescribeResponseGroup {
	g := kmsg.NewStreamsGroupDescribeResponseGroup()
	code, message := errcode.From(err)
	g.Group, g.ErrorCode, g.ErrorMessage, g.Members = id, int16(code), message, []kmsg.StreamsGroupDescribeResponseGroupMember{}
	return g
}

// mayDescribeAll reports whether the client may describe all topics of a topology.
func (c *call) mayDescribeAll(t *kmsg.StreamsGroupDescribeResponseGroupTopology) bool {
	if t == nil {
		return true
	}
	hidden := func(name string) bool { return !c.mayTopic(kmsg.ACLOperationDescribe, name) }
	for _, s := range t.Subtopologies {
		topics := slices.Concat(s.SourceTopics, s.RepartitionSinkTopics)
		for _, own := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
			topics = append(topics, own.Topic)
		}
		if slices.ContainsFunc(topics, hidden) {
			return false
		}
	}
	return true
}
