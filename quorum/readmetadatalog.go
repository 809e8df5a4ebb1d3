package quorum

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// readMetadataLog handles ReadMetadataLog. It returns NOT_CONTROLLER unless this controller is active, so that
// the forwarding broker looks for the active one.
func (c *Controller) readMetadataLog(ctx context.Context, r *protocol.Request) kmsg.Response {
	var q protocol.MetadataLogQuery
	if err := r.Body.(*protocol.DocumentRequest).Decode(&q); err != nil {
		return protocol.Failure(r, err)
	}
	if !c.State().Active {
		return protocol.Failure(r, errcode.NotController.Err())
	}
	resp := r.Response().(*protocol.DocumentResponse)
	switch req := q.Request().(type) {
	case *kmsg.FetchRequest:
		resp.Data = c.fetch(ctx, "", req).AppendTo(nil)
	case *kmsg.FetchSnapshotRequest:
		resp.Data = c.fetchSnapshot("", req).AppendTo(nil)
	}
	return resp
}
