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
	reject := func(id string, err error) {
		code, message := errcode.From(err)
		g := kmsg.NewStreamsGroupDescribeResponseGroup()
		g.Group, g.ErrorCode, g.ErrorMessage = id, int16(code), message
		res.Groups = append(res.Groups, g)
	}
	allowed := *req
	allowed.Groups = c.describableGroups(req.Groups, c.servesStreams(), reject)
	for _, g := range h.cfg.Streams.StreamsGroupDescribe(ctx, &allowed).Groups {
		if !c.mayDescribeAll(g.Topology) {
			reject(g.Group, errcode.New(errcode.TopicAuthorizationFailed, "The described group uses topics that the client is not authorized to describe."))
			continue
		}
		g.AuthorizedOperations = c.groupOperations(req.IncludeAuthorizedOperations, g.Group, g.ErrorCode)
		res.Groups = append(res.Groups, g)
	}
	return res
}

// mayDescribeAll reports whether the client may describe all topics of a topology.
func (c *call) mayDescribeAll(t *kmsg.StreamsGroupDescribeResponseGroupTopology) bool {
	if t == nil {
		return true
	}
	for _, s := range t.Subtopologies {
		topics := slices.Concat(s.SourceTopics, s.RepartitionSinkTopics)
		for _, own := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
			topics = append(topics, own.Topic)
		}
		if !c.mayDescribeTopics(topics) {
			return false
		}
	}
	return true
}
