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
	var q loss.Query
	switch err := c.Body.(*protocol.DocumentRequest).Decode(&q); {
	case err != nil:
		return listener.Reply(c.failure(err)), nil
	case q.Local:
		return listener.Reply(c.documentResponse(losses.Page(c.image, q), nil)), nil
	case q.Kept:
		return listener.Reply(c.documentResponse(loss.PageOf(slices.Values(h.cfg.Replicas.Ledger().Kept()), q), nil)), nil
	}
	return h.forward(ctx, c)
}

// alterLosses handles a kvorum-specific request, which is routed like DescribeLosses.
func (h *Handlers) alterLosses(ctx context.Context, c *call) (listener.Response, error) {
	var change loss.Change
	switch err := c.Body.(*protocol.DocumentRequest).Decode(&change); {
	case err != nil:
		return listener.Reply(c.failure(err)), nil
	case change.Kept:
		return listener.Reply(c.documentResponse(nil, h.cfg.Replicas.Ledger().Clear(c.subject(), change))), nil
	}
	return h.forward(ctx, c)
}
