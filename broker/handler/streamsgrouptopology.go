package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

// streamsGroupTopologyDescriptionUpdate handles StreamsGroupTopologyDescriptionUpdate (key 93, version 0; KIP-1331). Apache Kafka stores topology
// descriptions only in a plugin. Like an Apache Kafka broker without that plugin, kvorum never requests a description and rejects any that it receives.
func (h *Handlers) streamsGroupTopologyDescriptionUpdate(_ context.Context, c *call, req *kmsg.StreamsGroupTopologyDescriptionUpdateRequest) kmsg.Response {
	switch {
	case !c.servesStreams():
		return c.failure(errcode.UnsupportedVersion.Err())
	case !c.mayGroup(kmsg.ACLOperationRead, req.Group):
		return c.failure(errcode.GroupAuthorizationFailed.Err())
	}
	return c.failure(errcode.New(errcode.UnsupportedVersion, "The broker has no streams group topology description plugin configured."))
}
