package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// servesConsumers reports whether the consumer group protocol is enabled both on this broker and in the cluster
// (KafkaApis.isConsumerGroupProtocolEnabled).
func (c *call) servesConsumers() bool {
	return c.cfg.Broker.Group.Consumers && c.image.FeatureLevel(image.FeatureGroupVersion) >= 1
}

// consumerGroupHeartbeat handles ConsumerGroupHeartbeat (key 68, versions 0 and 1; KafkaApis.handleConsumerGroupHeartbeat). v1 adds regular
// expression subscriptions and client-generated member IDs.
func (h *Handlers) consumerGroupHeartbeat(ctx context.Context, c *call, req *kmsg.ConsumerGroupHeartbeatRequest) kmsg.Response {
	switch {
	case !c.servesConsumers():
		return c.failure(errcode.UnsupportedVersion.Err())
	case !c.mayGroup(kmsg.ACLOperationRead, req.Group):
		return c.failure(errcode.GroupAuthorizationFailed.Err())
	case !c.mayDescribeTopics(req.SubscribedTopicNames):
		return c.failure(errcode.TopicAuthorizationFailed.Err())
	}
	sender := c.client()
	sender.CanDescribe = h.topicAuthorizer(c)
	return h.cfg.Groups.ConsumerGroupHeartbeat(ctx, sender, req)
}

// topicAuthorizer returns a function that reports whether the client may describe a topic. The function remains valid after the request has
// completed, and uses the latest image at the time of each call.
func (h *Handlers) topicAuthorizer(c *call) func(topic string) bool {
	if c.requester == nil {
		return nil
	}
	sender := *c.requester
	return func(topic string) bool {
		return h.cfg.Authorizer.Allowed(h.cfg.Image(), sender.action(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, topic))
	}
}
