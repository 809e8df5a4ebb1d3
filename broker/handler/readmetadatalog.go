package handler

import (
	"context"

	"kvorum/listener"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// readMetadataLog handles a kvorum-specific request by forwarding a read of the metadata log to the active controller. The log contains password
// hashes and sensitive configs, which Apache Kafka serves only on the controller listener and only with CLUSTER_ACTION. A client listener is more
// exposed, so the permission must be granted explicitly there, as it must be for a replica.
func (h *Handlers) readMetadataLog(ctx context.Context, c *call) (listener.Response, error) {
	if !c.mayReplicate() {
		return listener.Reply(protocol.Failure(c.Request.Request, errcode.ClusterAuthorizationFailed.Err())), nil
	}
	return h.forward(ctx, c)
}
