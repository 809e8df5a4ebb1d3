package handler

import (
	"context"
	"slices"

	"kvorum/listener"
	"kvorum/metadatalog/losses"
	"kvorum/protocol"
	"kvorum/protocol/loss"
)

// describeLosses handles a kvorum-specific request. The broker lists the losses that it keeps, and the active controller lists the others.
func (h *Handlers) describeLosses(ctx context.Context, c *call) (listener.Response, error) {
	req := c.Body.(*protocol.DocumentRequest)
	if q := new(loss.Query); req.Decode(q) == nil && !q.Kept && !q.Local {
		return h.forward(ctx, c)
	}
	return listener.Reply(serveScrubbing(c, req, func(q loss.Query) (any, []byte, error) {
		if q.Local {
			return losses.Page(c.image, q), nil, nil
		}
		return loss.PageOf(slices.Values(h.cfg.Replicas.Ledger().Kept()), q), nil, nil
	})), nil
}

// alterLosses handles a kvorum-specific request, which is routed like DescribeLosses.
func (h *Handlers) alterLosses(ctx context.Context, c *call) (listener.Response, error) {
	req := c.Body.(*protocol.DocumentRequest)
	if change := new(loss.Change); req.Decode(change) == nil && !change.Kept {
		return h.forward(ctx, c)
	}
	return listener.Reply(serveScrubbing(c, req, func(change loss.Change) (any, []byte, error) {
		return nil, nil, h.cfg.Replicas.Ledger().Clear(req.Subject, change)
	})), nil
}
