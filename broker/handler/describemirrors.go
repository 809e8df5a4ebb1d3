package handler

import (
	"context"
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
	"kvorum/protocol/mirror"
)

// describeMirrors handles a kvorum-specific request. It reports the mirrors in this broker's metadata, and the status of the partitions that it leads.
func (h *Handlers) describeMirrors(_ context.Context, c *call, req *protocol.DocumentRequest) kmsg.Response {
	var q mirror.Query
	if err := req.Decode(&q); err != nil {
		return protocol.Failure(c.Request.Request, err)
	}
	res := req.ResponseKind().(*protocol.DocumentResponse)
	res.Document, _ = json.Marshal(h.cfg.DescribeMirrors(q)) // A description has only strings, numbers and IDs.
	return res
}
