package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// describeRetentionHolds handles a kvorum-specific request. It lists the held topics, and what their release would do to the partitions that this broker leads.
func (h *Handlers) describeRetentionHolds(ctx context.Context, c *call, req *protocol.DocumentRequest) kmsg.Response {
	var q protocol.RetentionHoldsQuery
	if req.Decode(&q) != nil || len(q.Topics) > protocol.MaxRetentionHoldTopics {
		return c.failure(errcode.New(errcode.InvalidRequest, "the request must be a JSON document that lists at most %d topics", protocol.MaxRetentionHoldTopics))
	}
	return c.documentResponse(h.cfg.RetentionHolds(ctx, q), nil)
}
