package connect

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/cluster"
	"kvorum/admin/failure"
	"kvorum/cmd/kvorum/internal/advice"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

// AwaitBrokers waits until all brokers have applied a change, and reports the brokers that have not. done is the result of the change. If only part
// of the change was rejected, AwaitBrokers still waits for the rest.
func AwaitBrokers(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, done error) error {
	if done != nil && !errors.As(done, new(failure.Failures)) {
		return done
	}
	behind, err := cluster.AwaitApplied(ctx, c)
	if err != nil {
		output.Fprintf(cmd.ErrOrStderr(), "warning: cannot confirm that all brokers have applied the change: %s\n", output.Preformatted(advice.Message(err)))
	}
	if len(behind) == 0 {
		return done
	}
	return errors.Join(done, exit.UnhealthyError(cluster.DescribeBehind(behind)))
}
