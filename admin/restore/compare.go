package restore

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/admin/security"
	"kvorum/admin/topics"
	"kvorum/config"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
)

// usersPerComparison limits the size of one comparison request.
const usersPerComparison = 500

// compareUsers compares the users that exist in both the cluster and the backup. Kafka's protocol does not disclose credentials, so
// the active controller compares them.
func compareUsers(ctx context.Context, c *conn.Cluster, existing []security.User, backup map[string][]protocol.RestoredCredential) map[string]comparison {
	compared := map[string]comparison{}
	existing = slices.DeleteFunc(slices.Clone(existing), func(u security.User) bool { return backup[u.Name] == nil })
	for users := range slices.Chunk(existing, usersPerComparison) {
		request := protocol.CredentialComparison{Users: map[string][]protocol.RestoredCredential{}}
		for _, u := range users {
			request.Users[u.Name] = backup[u.Name]
		}
		changed, err := changedUsers(ctx, c, request)
		for _, u := range users {
			switch {
			case err != nil:
				compared[u.Name] = comparison{RestoredUnknown, "comparing passwords needs ALTER on the cluster and up-to-date kvorum nodes: " + err.Error()}
			case slices.Contains(changed, u.Name):
				// Setting a password generates a new salt, so the keys differ even if the password is the same.
				compared[u.Name] = comparison{RestoredDifferent, "the SCRAM credentials differ: the password was changed or set again"}
			default:
				compared[u.Name] = comparison{state: RestoredSame}
			}
		}
	}
	return compared
}

func changedUsers(ctx context.Context, c *conn.Cluster, request protocol.CredentialComparison) (changed []string, err error) {
	document, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	resp, failed := conn.FirstSuccess(ctx, c.Access.Brokers, func(ctx context.Context, address string) (kmsg.Response, error) {
		return c.Access.QueryNode(ctx, "broker", address, protocol.NewDocumentRequest(protocol.KeyRestoreUser, "", document))
	}, func(kmsg.Response) {})
	if failed != nil {
		return nil, failed[0]
	}
	result := resp.(*protocol.DocumentResponse)
	if err := conn.DocumentError(result); err != nil {
		return nil, err
	}
	err = jsondoc.Decode(result.Document, &changed)
	return changed, err
}

// compareTopic compares the partition count, the replication factor and the config overrides of a topic with the backup.
func compareTopic(now topics.Topic, backup *image.Topic, configs map[string]string) comparison {
	if len(now.Partitions) != backup.PartitionCount() {
		return comparison{RestoredDifferent, fmt.Sprintf("the partition count is %d, and %d in the backup", len(now.Partitions), backup.PartitionCount())}
	}
	for _, p := range now.Partitions {
		was := backup.Partition(kafka.PartitionID(p.ID))
		if was != nil && len(p.Replicas) != targetReplicas(was) {
			return comparison{RestoredDifferent, fmt.Sprintf("the replication factor is %d, and %d in the backup", len(p.Replicas), targetReplicas(was))}
		}
	}
	if !sameTopicConfigs(now.Configs, configs) {
		return comparison{RestoredDifferent, "the configs differ"}
	}
	return comparison{state: RestoredSame}
}

func sameTopicConfigs(described, stored map[string]string) bool {
	for key, value := range stored {
		if now, set := described[key]; !set || !config.SameValue(config.ScopeTopic, key, now, value) {
			return false
		}
	}
	return len(described) == len(stored)
}

// targetReplicas is the replication factor of a partition once a reassignment in progress has completed.
func targetReplicas(p *image.Partition) int { return len(p.Replicas) - len(p.Removing) }
