package mirrors

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/security"
	"kvorum/protocol"
	"kvorum/protocol/mirror"
)

// readOnlyTimeout limits how long ReadOnlyTopics can delay the description of a topic.
const readOnlyTimeout = 2 * time.Second

// ReadOnlyTopics maps each mirror topic that is not promoted to the name of its mirror. It is meant for annotating other output, so it queries only one
// broker, and returns nothing if that broker does not respond, does not support mirrors, or would deny the request.
func ReadOnlyTopics(ctx context.Context, c connection.Cluster) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, readOnlyTimeout)
	defer cancel()
	// A denied request would appear in the audit log, although the user has not asked about mirrors.
	if allowed, err := security.May(ctx, conn.Of(c), kmsg.ACLOperationDescribe); err != nil || !allowed {
		return nil
	}
	brokers, err := liveBrokers(ctx, conn.Of(c))
	var d mirror.Description
	if err != nil || query(ctx, conn.Of(c).Access, brokers[0].Address(), protocol.KeyDescribeMirrors, "", mirror.Query{OmitPartitions: true}, &d) != nil {
		return nil
	}
	readOnly := map[string]string{}
	for _, m := range d.Mirrors {
		for _, t := range m.TopicStatuses {
			if t.Phase != mirror.Promoted {
				readOnly[t.Name] = m.Name
			}
		}
	}
	return readOnly
}
