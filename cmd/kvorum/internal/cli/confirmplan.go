package cli

import (
	"context"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/cmd/kvorum/internal/output"
)

// ConfirmPlan is like ConfirmOnCluster, and prints the table of planned changes above the question.
func ConfirmPlan(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, plan [][]string, action string) error {
	if !Prompts(cmd) {
		return nil
	}
	if err := output.WriteTable(cmd.ErrOrStderr(), plan); err != nil {
		return err
	}
	return ConfirmOnCluster(ctx, cmd, c, action)
}
