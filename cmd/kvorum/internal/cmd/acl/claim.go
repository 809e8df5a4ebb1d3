package acl

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/admin/security"
)

// claimACLs creates the existing topic and group ACLs among wanted again. They may be copies, which a mirror deletes unless a client has created them too.
func claimACLs(ctx context.Context, c *admin.Cluster, wanted, missing []security.ACL) error {
	existing := slices.DeleteFunc(slices.Clone(wanted), func(a security.ACL) bool {
		return a.Type != kmsg.ACLResourceTypeGroup && a.Type != kmsg.ACLResourceTypeTopic || slices.Contains(missing, a)
	})
	if len(existing) == 0 {
		return nil
	}
	if err := security.CreateACLs(ctx, c, existing); !errors.Is(err, kerr.ClusterAuthorizationFailed) { // A command that changes no ACL does not require ALTER.
		return err
	}
	return nil
}
