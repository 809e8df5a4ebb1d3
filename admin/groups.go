package admin

import (
	"context"

	"kvorum/admin/groups"
)

// The manual of 0.10.0 shows these two names in an example, so they are stable. Other operations belong only in the package for their subject.

// Group is [groups.Group].
type Group = groups.Group

// ListGroups calls [groups.List].
func (c *Cluster) ListGroups(ctx context.Context, states ...string) ([]groups.Listed, error) {
	return groups.List(ctx, c, states...)
}
