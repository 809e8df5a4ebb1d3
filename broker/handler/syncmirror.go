package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/mirrorstate"
	"kvorum/protocol"
	"kvorum/protocol/mirror"
)

// MirrorSync contacts the source of a mirror. It is implemented by syncer.Syncer.
type MirrorSync interface {
	Sync(context.Context, mirror.SyncRequest) (mirror.SyncResult, error)
}

// syncMirror handles a kvorum-specific request. It synchronizes a mirror with its source immediately, or checks the source of a planned mirror.
func (h *Handlers) syncMirror(ctx context.Context, c *call, req *protocol.DocumentRequest) kmsg.Response {
	q, invalid := mirrorstate.ReadSyncRequest(req.Subject, req.Document)
	if invalid != nil {
		return c.failure(invalid)
	}
	if q.Preflight == nil && len(q.LogStarts) == 0 { // Only this kind of request sends documents, and its decoded form is small.
		c.ReleaseDocument()
	}
	defer c.beginWait()()
	return c.documentResponse(h.cfg.MirrorSync.Sync(ctx, q))
}
