package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

// joinGroup handles JoinGroup (key 11, versions 0 to 9; KafkaApis.handleJoinGroupRequest).
//
// It responds when the join phase of the rebalance is complete. v1 adds the rebalance timeout, v4 requires a member to obtain its ID first (KIP-394),
// v5 adds static members (KIP-345), v7 adds the protocol type, and v9 lets the leader skip the assignment (KIP-814).
func (h *Handlers) joinGroup(ctx context.Context, c *call, req *kmsg.JoinGroupRequest) kmsg.Response {
	if !c.mayGroup(kmsg.ACLOperationRead, req.Group) {
		return c.failure(errcode.GroupAuthorizationFailed.Err())
	}
	defer c.beginWait()()
	return h.cfg.Groups.JoinGroup(ctx, c.client(), req)
}
