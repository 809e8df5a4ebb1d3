package handler

import (
	"context"

	"kvorum/protocol/mirror"
)

// describeMirrors handles a kvorum-specific request. It reports the mirrors in this broker's metadata, and the status of the partitions that it leads.
func (h *Handlers) describeMirrors(_ context.Context, _ *call, q mirror.Query) (any, error) {
	return h.cfg.DescribeMirrors(q), nil
}
