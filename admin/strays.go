package admin

import (
	"context"

	"kvorum/admin/internal/setaside"
	"kvorum/admin/internal/undelete"
)

// ListStrays is like ListSetAside for stray logs, which are partition directories that a broker keeps but does not serve. Every entry has Stray set.
// DeleteSetAside, CopySetAside and ExportSetAside accept the entries.
func (c *Cluster) ListStrays(ctx context.Context) (SetAsideList, error) {
	return setaside.ListStrays(ctx, c.conn)
}

// Adoption holds the options for AdoptTopic. See [undelete.Adoption].
type Adoption = undelete.Adoption

// AdoptedTopic is the result of AdoptTopic. See [undelete.AdoptedTopic].
type AdoptedTopic = undelete.AdoptedTopic

// AdoptedPartition is a partition of an AdoptedTopic. See [undelete.AdoptedPartition].
type AdoptedPartition = undelete.AdoptedPartition

// AdoptTopic creates a topic that is not in the metadata from its stray logs, given its name or ID. The topic keeps its ID, records and offsets. Its configs
// are lost, so it gets unlimited retention and no compaction. AdoptTopic waits until every partition has a leader. It may return the topic together with
// an error, if a step after the planning failed. It requires ALTER on the cluster and CREATE on the topic.
func (c *Cluster) AdoptTopic(ctx context.Context, nameOrID string, how Adoption) (*AdoptedTopic, error) {
	return undelete.AdoptTopic(ctx, c.conn, nameOrID, how)
}
