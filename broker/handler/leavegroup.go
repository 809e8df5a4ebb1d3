package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

// leaveGroup handles LeaveGroup (key 13, versions 0 to 5; KafkaApis.handleLeaveGroupRequest). A request names one member before v3, and any number
// from v3. v5 adds a reason.
func (h *Handlers) leaveGroup(ctx context.Context, c *call, req *kmsg.LeaveGroupRequest) kmsg.Response {
	if !c.mayGroup(kmsg.ACLOperationRead, req.Group) {
		res := req.ResponseKind().(*kmsg.LeaveGroupResponse)
		res.ErrorCode = int16(errcode.GroupAuthorizationFailed)
		return res
	}
	defer c.beginWait()()
	return h.cfg.Groups.LeaveGroup(ctx, c.client(), req)
}
