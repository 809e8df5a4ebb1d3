package handler

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	groupcore "kvorum/broker/coordinator/group/core"
	"kvorum/broker/coordinator/group/core/streams"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/describe"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// StreamsGroups is the group coordinator for Streams groups. Each response has the version of its request.
type StreamsGroups interface {
	StreamsGroupHeartbeat(context.Context, groupcore.Client, *kmsg.StreamsGroupHeartbeatRequest) *streams.Response
	StreamsGroupDescribe(context.Context, *kmsg.StreamsGroupDescribeRequest) *kmsg.StreamsGroupDescribeResponse
}

// streamsGroupHeartbeat handles StreamsGroupHeartbeat (key 88, versions 0 and 1; KafkaApis.handleStreamsGroupHeartbeat). A Streams group member sends it to
// keep its membership alive and to receive its tasks. The handler also creates the application's missing internal topics.
func (h *Handlers) streamsGroupHeartbeat(ctx context.Context, c *call, req *kmsg.StreamsGroupHeartbeatRequest) kmsg.Response {
	var a *streams.Response
	if err := c.checkStreams(ctx, req); err != nil {
		a = streams.ErrorResponse(err)
	} else {
		a = h.cfg.Streams.StreamsGroupHeartbeat(ctx, c.client(), req)
	}
	if len(a.Create) > 0 {
		h.createStreamsTopics(ctx, c, a)
	}
	a.SetVersion(req.Version)
	return a.StreamsGroupHeartbeatResponse
}

// servesStreams reports whether Streams groups are enabled both on this broker and in the cluster (KafkaApis.isStreamsGroupProtocolEnabled).
func (c *call) servesStreams() bool {
	return c.cfg.Broker.Group.Streams.Served && c.image.FeatureLevel(image.FeatureStreamsVersion) >= 1
}

// checkStreams rejects a heartbeat that is unauthorized or that is invalid for any group.
func (c *call) checkStreams(ctx context.Context, req *kmsg.StreamsGroupHeartbeatRequest) error {
	switch {
	case !c.servesStreams():
		return errcode.UnsupportedVersion.Err()
	case !c.mayGroup(kmsg.ACLOperationRead, req.Group):
		return errcode.GroupAuthorizationFailed.Err()
	case req.Topology != nil:
		if err := c.checkTopics(streams.Topics(req.Topology)); err != nil {
			return err
		}
	}
	return streams.Check(req)
}

func (c *call) checkTopics(topics []string) error {
	named := func(is func(string) bool) string {
		return strings.Join(slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return !is(name) }), ",")
	}
	if internal := named(kafka.InternalTopic); internal != "" {
		return errcode.New(errcode.StreamsInvalidTopology, "Use of Kafka internal topics %s in a Kafka Streams topology is prohibited.", internal)
	}
	if illegal := named(func(name string) bool { return describe.TopicName(name) != nil }); illegal != "" {
		return errcode.New(errcode.StreamsInvalidTopology, "Topic names %s are not valid topic names.", illegal)
	}
	if !c.mayDescribeTopics(topics) {
		return errcode.TopicAuthorizationFailed.Err()
	}
	return nil
}
