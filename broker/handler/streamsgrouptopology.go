package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

// streamsGroupTopologyDescriptionUpdate handles StreamsGroupTopologyDescriptionUpdate (key 93, version 0; KIP-1331). Apache Kafka stores topology
// descriptions only in a plugin. Like an Apache Kafka broker without that plugin, kvorum never requests a description and rejects any that it receives.
func (h *Handlers) streamsGroupTopologyDescriptionUpdate(_ context.Context, c *call, req *kmsg.StreamsGroupTopologyDescriptionUpdateRequest) kmsg.Response {
	var err error
	switch {
	case !c.servesStreams():
		err = errcode.UnsupportedVersion.Err()
	case !c.mayGroup(kmsg.ACLOperationRead, req.Group):
		err = errcode.GroupAuthorizationFailed.Err()
	default:
		err = errcode.New(errcode.UnsupportedVersion, "The broker has no streams group topology description plugin configured.")
	}
	res := req.ResponseKind().(*kmsg.StreamsGroupTopologyDescriptionUpdateResponse)
	code, message := errcode.From(err)
	res.ErrorCode, res.ErrorMessage = int16(code), message
	return res
}
