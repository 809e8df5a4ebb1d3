package handler

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/remotestatus"
)

// describeRemoteStorage handles a kvorum-specific request. It reports the sizes and the upload lag of the tiered partitions that this broker leads.
func (h *Handlers) describeRemoteStorage(_ context.Context, c *call, req *protocol.DocumentRequest) kmsg.Response {
	var q remotestatus.Query
	if req.Decode(&q) != nil || len(q.Topics) > remotestatus.MaxTopics {
		return c.failure(errcode.New(errcode.InvalidRequest, "the request must be a JSON document that lists at most %d topics", remotestatus.MaxTopics))
	}
	allowed := slices.DeleteFunc(q.Topics, func(topic string) bool { return !c.mayTopic(kmsg.ACLOperationDescribe, topic) })
	found := []remotestatus.Partition{}
	if h.cfg.RemoteStatus != nil {
		for _, p := range h.cfg.RemoteStatus() {
			if len(found) < remotestatus.MaxPartitions && slices.Contains(allowed, p.Topic) {
				p.Error = strings.ToValidUTF8(p.Error[:min(len(p.Error), remotestatus.MaxErrorBytes)], "")
				found = append(found, p)
			}
		}
	}
	return c.documentResponse(remotestatus.Response{Partitions: found}, nil)
}
