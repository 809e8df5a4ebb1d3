package handler

import (
	"context"
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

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

// serveScrubbing decodes a document of package scrubbing, and encodes the result of serve.
func serveScrubbing[Q any](c *call, req *protocol.DocumentRequest, serve func(Q) (result any, data []byte, err error)) kmsg.Response {
	var q Q
	if err := req.Decode(&q); err != nil {
		return protocol.Failure(c.Request.Request, err)
	}
	res := req.ResponseKind().(*protocol.DocumentResponse)
	result, data, err := serve(q)
	if err == nil {
		res.Data = data
		res.Document, err = json.Marshal(result)
	}
	if err != nil {
		return protocol.Failure(c.Request.Request, err)
	}
	return res
}

// scrub handles the kvorum-specific requests DescribeScrub and StartScrub.
func (h *Handlers) scrub(_ context.Context, c *call, req *protocol.DocumentRequest) kmsg.Response {
	return serveScrubbing(c, req, func(q scrubbing.Query) (any, []byte, error) {
		switch {
		case len(q.Topics) > scrubbing.MaxTopics:
			return nil, nil, errcode.New(errcode.InvalidRequest, "the request can list at most %d topics", scrubbing.MaxTopics)
		case protocol.Key(req.Key()) == protocol.KeyDescribeScrub:
			return h.cfg.Scrubber.Describe(q), nil, nil
		case req.Subject != scrubbing.StartSubject:
			return nil, nil, errcode.New(errcode.InvalidRequest, "the subject of the request must be %q", scrubbing.StartSubject)
		case q.ValidateOnly:
			c.AuditOnlyIfDenied()
		}
		return h.cfg.Scrubber.Start(q), nil, nil
	})
}

// compareReplica handles a kvorum-specific request from the scrubber of another broker.
func (h *Handlers) compareReplica(ctx context.Context, c *call, req *protocol.DocumentRequest) kmsg.Response {
	return serveScrubbing(c, req, func(q scrubbing.Compare) (any, []byte, error) {
		if q.Read.From < 0 || q.Read.To <= q.Read.From {
			return nil, nil, errcode.New(errcode.InvalidRequest, "invalid offset range %d to %d", q.Read.From, q.Read.To)
		}
		if len(q.FindLive) > scrubbing.MaxFindLive {
			return nil, nil, errcode.New(errcode.InvalidRequest, "the request can list at most %d ranges", scrubbing.MaxFindLive)
		}
		return h.cfg.Scrubber.Compare(ctx, q)
	})
}
