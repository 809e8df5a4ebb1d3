package handler

import (
	"context"
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
)

// withData is the result of a kvorum-specific request whose response has bytes in addition to its document.
type withData struct {
	document any
	data     []byte
}

// document adapts the handler of a kvorum-specific request to the serve signature. It decodes the request's document, and encodes the result.
func document[Q any](handle func(context.Context, *call, Q) (result any, err error)) serve {
	return reply(func(ctx context.Context, c *call, req *protocol.DocumentRequest) kmsg.Response {
		var q Q
		if err := req.Decode(&q); err != nil {
			return c.failure(err)
		}
		return c.documentResponse(handle(ctx, c, q))
	})
}

// documentResponse returns the response to a kvorum-specific request, with result as its JSON document unless err is set.
func (c *call) documentResponse(result any, err error) kmsg.Response {
	res := c.Body.ResponseKind().(*protocol.DocumentResponse)
	if r, ok := result.(withData); ok {
		result, res.Data = r.document, r.data
	}
	if err == nil {
		res.Document, err = json.Marshal(result)
	}
	if err != nil {
		return c.failure(err)
	}
	return res
}

// subject returns the subject of a kvorum-specific request.
func (c *call) subject() string { return c.Body.(*protocol.DocumentRequest).Subject }
