package handler

import (
	"context"
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

// maxMirrorQuery limits the size of the request's document in bytes.
const maxMirrorQuery = 4 << 10

// describeMirrors handles a kvorum-specific request. It reports the mirrors in this broker's metadata, and the status of the partitions that it leads.
func (h *Handlers) describeMirrors(_ context.Context, c *call, req *protocol.DocumentRequest) kmsg.Response {
	var q mirror.Query
	if len(req.Document) > maxMirrorQuery || json.Unmarshal(req.Document, &q) != nil {
		return protocol.Failure(c.Request.Request, errcode.New(errcode.InvalidRequest, "the request must be a JSON document that names at most one mirror"))
	}
	res := req.ResponseKind().(*protocol.DocumentResponse)
	res.Document, _ = json.Marshal(h.cfg.DescribeMirrors(q)) // A description has only strings, numbers and IDs.
	return res
}
