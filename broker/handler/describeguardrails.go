package handler

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/listener"
	"kvorum/metadatalog/guardrail"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// describeGuardrails handles a kvorum-specific request. Like ACLs and quotas, the rules come from this broker's image, so they can be listed without a
// quorum. A report of violations or a preview depends on the controller's defaults, so it is forwarded.
func (h *Handlers) describeGuardrails(ctx context.Context, c *call) (listener.Response, error) {
	q, err := guardrail.ReadQuery(c.Body.(*protocol.DocumentRequest).Document)
	switch {
	case err != nil:
		return listener.Reply(c.failure(err)), nil
	case len(q.Deletions) > 0:
		q.Deletions = slices.DeleteFunc(q.Deletions, func(topic string) bool { return !c.mayTopic(kmsg.ACLOperationDescribe, topic) })
		if len(q.Deletions) == 0 {
			return listener.Reply(c.failure(errcode.TopicAuthorizationFailed.Err())), nil
		}
	case !c.mayCluster(kmsg.ACLOperationDescribe):
		return listener.Reply(c.failure(errcode.ClusterAuthorizationFailed.Err())), nil
	case q.NeedsController():
		return h.forward(ctx, c)
	}
	return listener.Reply(guardrail.Respond(c.Request.Request, c.image, nil, c.Principal.String(), q)), nil
}
