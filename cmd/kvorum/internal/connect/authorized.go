package connect

import (
	"context"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/admin/security"
	"kvorum/cmd/kvorum/internal/output"
)

// WarnUnlessMayAlter prints a warning if the principal cannot change users or ACLs. Dry runs use it, because these requests have no validate-only mode.
// It is not an error, because a pipeline often previews a change with read-only credentials.
func WarnUnlessMayAlter(ctx context.Context, cmd *cobra.Command, c *admin.Cluster) {
	if allowed, err := security.May(ctx, c, kmsg.ACLOperationAlter); err != nil {
		output.Fprintln(cmd.ErrOrStderr(), "warning: cannot check that the principal may make this change:", err)
	} else if !allowed {
		output.Fprintln(cmd.ErrOrStderr(), "warning: this principal cannot make the change: it needs the ALTER operation on the cluster")
	}
}
