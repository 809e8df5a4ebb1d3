// Package retentionholds extends package admin with the retention holds that a quorum recovery or a restore places on topics. Unlike admin, this package can
// change in any release.
package retentionholds

import (
	"context"

	"kvorum/admin"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/retentionholds"
)

// Topic is a held topic, with its configs and the records that they would remove.
type Topic = retentionholds.Topic

// List returns the held topics with the given names, or all of them, ordered by name. It requires DESCRIBE on the cluster.
func List(ctx context.Context, c *admin.Cluster, names []string) ([]Topic, error) {
	return retentionholds.List(ctx, conn.Of(c), names)
}

// Release resumes the retention and compaction of topics that List returned. It requires ALTER on the cluster. If dryRun is set, it only validates the change.
func Release(ctx context.Context, c *admin.Cluster, topics []Topic, dryRun bool) error {
	return retentionholds.Release(ctx, conn.Of(c), topics, dryRun)
}
