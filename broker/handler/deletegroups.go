package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

// deleteGroups handles DeleteGroups (key 42, versions 0 to 3; KafkaApis.handleDeleteGroupsRequest).
func (h *Handlers) deleteGroups(ctx context.Context, c *call, req *kmsg.DeleteGroupsRequest) kmsg.Response {
	allowed := *req
	allowed.Groups = nil
	var rejected []kmsg.DeleteGroupsResponseGroup
	seen := make(map[string]bool, len(req.Groups))
	for _, id := range req.Groups {
		if seen[id] {
			continue // each group appears once in the response
		}
		seen[id] = true
		if c.mayGroup(kmsg.ACLOperationDelete, id) {
			allowed.Groups = append(allowed.Groups, id)
		} else {
			rejected = append(rejected, kmsg.DeleteGroupsResponseGroup{Group: id, ErrorCode: int16(errcode.GroupAuthorizationFailed)})
		}
	}
	defer c.beginWait()()
	res := h.cfg.Groups.DeleteGroups(ctx, c.client(), &allowed)
	res.Groups = append(res.Groups, rejected...)
	return res
}
