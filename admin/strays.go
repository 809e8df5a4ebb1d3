package admin

import (
	"context"

	"kvorum/admin/setaside"
	"kvorum/admin/undelete"
)

// ListStrays is like ListSetAside for stray logs, which are partition directories that a broker keeps but does not serve. See [setaside.ListStrays].
func (c *Cluster) ListStrays(ctx context.Context) (SetAsideList, error) {
	return setaside.ListStrays(ctx, c)
}

// Adoption holds the options for AdoptTopic. See [undelete.Adoption].
type Adoption = undelete.Adoption

// AdoptedTopic is the result of AdoptTopic. See [undelete.AdoptedTopic].
type AdoptedTopic = undelete.AdoptedTopic

// AdoptedPartition is a partition of an AdoptedTopic. See [undelete.AdoptedPartition].
type AdoptedPartition = undelete.AdoptedPartition

// AdoptTopic creates a topic that is not in the metadata from its stray logs, given its name or ID. See [undelete.AdoptTopic].
func (c *Cluster) AdoptTopic(ctx context.Context, nameOrID string, how Adoption) (*AdoptedTopic, error) {
	return undelete.AdoptTopic(ctx, c, nameOrID, how)
}
