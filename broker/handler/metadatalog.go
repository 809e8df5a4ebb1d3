package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/peerlog"
	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/metadatalog/historyid"
	"kvorum/protocol/errcode"
)

// MetadataLog is this broker's copy of the metadata log (metadatalog.Store).
type MetadataLog = peerlog.Log

// fetchOrMetadata is like fetch, but also lets a broker that cannot reach a controller fetch the metadata log as it would from a controller. Apache
// Kafka's brokers respond to such a fetch with UNKNOWN_TOPIC_ID. So does this broker if it does not serve the log, or if the sender is a client.
func (h *Handlers) fetchOrMetadata(ctx context.Context, c *call) (listener.Response, error) {
	req := c.Body.(*kmsg.FetchRequest)
	if req.Version < 13 || len(req.Topics) != 1 || kafka.TopicID(req.Topics[0].TopicID) != kafka.MetadataTopicID ||
		!c.interBroker && !c.mayReplicate() {
		return h.fetch(ctx, c)
	}
	c.Exempt()
	return listener.Reply(h.fetchMetadata(c, req)), nil
}

// fetchMetadata serves a fetch of the metadata log without waiting. Package peerlog defines the rules.
func (h *Handlers) fetchMetadata(c *call, req *kmsg.FetchRequest) kmsg.Response {
	if !c.mayCluster(kmsg.ACLOperationClusterAction) {
		res := req.ResponseKind().(*kmsg.FetchResponse)
		peerlog.Reject(res, errcode.ClusterAuthorizationFailed)
		return res
	}
	res, err := peerlog.Serve(h.cfg.MetadataLog, h.cfg.ClusterID, req)
	if err != nil {
		h.cfg.Log.Error("failed to serve the metadata log to another broker", "error", err)
	}
	historyid.Announce(res, h.cfg.Image())
	return res
}
