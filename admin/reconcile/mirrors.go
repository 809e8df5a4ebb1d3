package reconcile

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/declared"
	"kvorum/admin/internal/conn"
	"kvorum/admin/security"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

// markMirrorTopics marks the topics that mirrors have not promoted yet. It marks none if the cluster does not support mirrors, or if the principal may not
// describe them. The controller then still rejects the deletion of such a topic.
func markMirrorTopics(ctx context.Context, c *conn.Cluster, topics map[string]declared.TopicState) error {
	if allowed, err := security.May(ctx, c, kmsg.ACLOperationDescribe); err == nil && !allowed { // A denied request would appear in the audit log.
		return nil
	}
	query, _ := json.Marshal(mirror.Query{OmitPartitions: true}) // A query always encodes.
	var resp *protocol.DocumentResponse
	var err error
	for _, address := range c.Access.Brokers { // Every broker knows the phases.
		if resp, err = c.Access.QueryBrokerIfServed(ctx, address, protocol.NewDocumentRequest(protocol.KeyDescribeMirrors, "", query)); err == nil {
			break
		}
	}
	if err == nil && (resp == nil || errcode.Code(resp.ErrorCode) == errcode.ClusterAuthorizationFailed) {
		return nil
	}
	if err == nil {
		err = conn.DocumentError(resp)
	}
	var described mirror.Description
	if err == nil {
		err = jsondoc.Decode(resp.Document, &described)
	}
	if err != nil {
		return fmt.Errorf("list the mirror topics, which must not be pruned: %w", err)
	}
	for _, m := range described.Mirrors {
		for _, t := range m.TopicStatuses {
			if state, found := topics[t.Name]; found && t.Phase != mirror.Promoted {
				state.Mirrored = true
				topics[t.Name] = state
			}
		}
	}
	return nil
}
