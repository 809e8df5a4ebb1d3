package handler

import (
	"context"

	"kvorum/listener"
	"kvorum/protocol"
)

// describeProblems handles a kvorum-specific request. It reports the problems of this node, or forwards the request to the active controller.
func (h *Handlers) describeProblems(ctx context.Context, c *call) (listener.Response, error) {
	q, err := protocol.ReadProblemsQuery(c.Request.Request)
	switch {
	case err != nil:
		return listener.Reply(c.failure(err)), nil
	case q.ActiveController:
		return h.forward(ctx, c)
	}
	return listener.Reply(protocol.ProblemsResponse(c.Request.Request, h.cfg.Problems())), nil
}
