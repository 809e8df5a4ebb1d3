package handler

import (
	"context"

	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/scrubbing"
)

// Scrubber scrubs this broker's replicas (scrub.Scrubber).
type Scrubber interface {
	Describe(scrubbing.Query) scrubbing.Status
	Start(scrubbing.Query) scrubbing.Status
	Compare(context.Context, scrubbing.Compare) (scrubbing.Summary, []byte, error)
}

// scrub handles the kvorum-specific requests DescribeScrub and StartScrub.
func (h *Handlers) scrub(_ context.Context, c *call, q scrubbing.Query) (any, error) {
	switch {
	case len(q.Topics) > scrubbing.MaxTopics:
		return nil, errcode.New(errcode.InvalidRequest, "the request can list at most %d topics", scrubbing.MaxTopics)
	case c.Key == protocol.KeyDescribeScrub:
		return h.cfg.Scrubber.Describe(q), nil
	case c.subject() != scrubbing.StartSubject:
		return nil, errcode.New(errcode.InvalidRequest, "the subject of the request must be %q", scrubbing.StartSubject)
	case q.ValidateOnly:
		c.AuditOnlyIfDenied()
	}
	return h.cfg.Scrubber.Start(q), nil
}

// compareReplica handles a kvorum-specific request from the scrubber of another broker.
func (h *Handlers) compareReplica(ctx context.Context, c *call, q scrubbing.Compare) (any, error) {
	if q.Read.From < 0 || q.Read.To <= q.Read.From {
		return nil, errcode.New(errcode.InvalidRequest, "invalid offset range %d to %d", q.Read.From, q.Read.To)
	}
	if len(q.FindLive) > scrubbing.MaxFindLive {
		return nil, errcode.New(errcode.InvalidRequest, "the request can list at most %d ranges", scrubbing.MaxFindLive)
	}
	summary, data, err := h.cfg.Scrubber.Compare(ctx, q)
	return withData{summary, data}, err
}
