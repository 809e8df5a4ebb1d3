package transaction

import (
	"context"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/transactions"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

func resolveCommand(flags *connect.BrokerFlags) *cobra.Command {
	var commit, abort, all, dryRun bool
	cmd := &cobra.Command{
		Use: "resolve [TRANSACTIONAL-ID]...", Short: "Commit or abort transactions whose state is lost",
		Long: "Commit or abort transactions whose state is lost. If all replicas of __transaction_state are\n" +
			"corrupt, the outcome of some transactions is unknown. Their transactional IDs are in state Unknown,\n" +
			"and their producers are blocked until you resolve the last transaction.\n" +
			"`kvorum transaction describe` shows its partitions.\n\n" +
			"A transaction whose outcome is known keeps that outcome, whichever flag you use. The producers must\n" +
			"be restarted. This cannot be undone.\n\n" +
			"Afterwards, run `kvorum transaction find-hanging` to find transactions that started in the lost\n" +
			"records.",
		Example: "  kvorum transaction resolve --all --abort --dry-run\n  kvorum transaction resolve payments --commit\n" +
			"  kvorum transaction list --states Unknown",
		RunE: func(cmd *cobra.Command, ids []string) error {
			if all == (len(ids) > 0) {
				return exit.UsageError("specify either transactional IDs or --all")
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				ids, err := resolve(ctx, cmd, c, dryRun, commit, ids)
				if len(ids) == 0 && err == nil {
					_, err = output.Fprintln(cmd.OutOrStdout(), "no transactions are in state Unknown")
					return err
				}
				return output.ReportEach(cmd, dryRun, "resolve", "resolved", ids, err)
			})
		},
	}
	cmd.Flags().BoolVar(&commit, "commit", false, "commit the transactions")
	cmd.Flags().BoolVar(&abort, "abort", false, "abort the transactions")
	cmd.Flags().BoolVar(&all, "all", false, "resolve all transactional IDs in state Unknown")
	cmd.MarkFlagsOneRequired("commit", "abort")
	cmd.MarkFlagsMutuallyExclusive("commit", "abort")
	cli.AddDryRun(cmd, &dryRun)
	cli.AddYes(cmd, nil)
	output.AddResults(cmd)
	return cmd
}

// resolve is ResolveTransactions with a confirmation. With --all, it resolves only the transactional IDs that the prompt named.
func resolve(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, dryRun, commit bool, ids []string) (_ []string, err error) {
	if len(ids) == 0 && cli.Prompts(cmd) {
		if ids, err = transactions.Resolve(ctx, c, true, commit); err != nil || len(ids) == 0 {
			return nil, err
		}
	}
	verb := "Abort"
	if commit {
		verb = "Commit"
	}
	if err := cli.ConfirmOnCluster(ctx, cmd, c, verb+" the last transaction of "+cli.Named("transactional ID", ids)); err != nil {
		return nil, err
	}
	return transactions.Resolve(ctx, c, dryRun, commit, ids...)
}
