package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

// syncGroup handles SyncGroup (key 14, versions 0 to 5; KafkaApis.handleSyncGroupRequest).
//
// It responds once the group leader has sent the assignment. v3 adds static members. From v5, the request must name the group's protocol.
func (h *Handlers) syncGroup(ctx context.Context, c *call, req *kmsg.SyncGroupRequest) kmsg.Response {
	switch {
	case req.Version >= 5 && (req.ProtocolType == nil || req.Protocol == nil):
		return c.failure(errcode.InconsistentGroupProtocol.Err())
	case !c.mayGroup(kmsg.ACLOperationRead, req.Group):
		return c.failure(errcode.GroupAuthorizationFailed.Err())
	}
	defer c.beginWait()()
	return h.cfg.Groups.SyncGroup(ctx, c.client(), req)
}
