package connect

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
)

// CheckMayAlter returns an error if the principal cannot change users or ACLs. Dry runs use it, because these requests have no validate-only mode.
func CheckMayAlter(ctx context.Context, c *admin.Cluster) error {
	allowed, err := c.May(ctx, kmsg.ACLOperationAlter)
	if err == nil && !allowed {
		err = errors.New("the change would be rejected: the principal needs the ALTER operation on the cluster")
	}
	return err
}
