package topic

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/undelete"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/plural"
)

func deletedCommand(flags *connect.BrokerFlags) *cobra.Command {
	var out output.Printer
	cmd := &cobra.Command{
		Use: "deleted", Short: "List deleted topics that can be restored", Args: cobra.NoArgs,
		Long: "List the deleted topics whose records the brokers still retain. Brokers retain a deleted topic for\n" +
			"kvorum.topic.restore.window.ms (one day by default), unless they need the disk space.",
		Example: "  kvorum topic deleted",
		RunE: func(cmd *cobra.Command, _ []string) error {
			access, err := flags.Access(cmd)
			if err != nil {
				return err
			}
			topics, err := undelete.DeletedTopics(cmd.Context(), access)
			if err != nil {
				return err
			}
			rows := [][]string{{"TOPIC", "ID", "PARTITIONS", "SIZE", "EXPIRES IN", ""}}
			for _, t := range topics {
				rows = append(rows, deletedRow(t))
			}
			return out.Print(cmd, topics, rows)
		},
	}
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func deletedRow(t *undelete.DeletedTopic) []string {
	var notes []string
	if len(t.Incomplete) > 0 {
		notes = append(notes, "records may be missing in "+plural.Count(len(t.Incomplete), "partition"))
	}
	if len(t.Transactions) > 0 {
		notes = append(notes, "transactions were open in "+plural.Count(len(t.Transactions), "partition"))
	}
	left := (time.Duration(t.LeftMs) * time.Millisecond).Round(time.Second)
	return []string{t.Name, t.ID.String(), fmt.Sprint(t.Partitions), output.Bytes(t.Bytes), left.String(), strings.Join(notes, ", ")}
}

func restoreCommand(flags *connect.BrokerFlags) *cobra.Command {
	var how undelete.Restoration
	var transactions string
	cmd := &cobra.Command{
		Use: "restore TOPIC|ID", Short: "Restore a deleted topic and its records", Args: cobra.ExactArgs(1),
		Long: "Restore a deleted topic with its topic ID, configs, records and committed consumer offsets.\n" +
			"`kvorum topic deleted` lists the topics that can be restored.\n\n" +
			"If another topic now has the same name, use --as to restore under a different name, or --replace to\n" +
			"delete the existing topic in the same atomic step. With --replace, the command first reports whether\n" +
			"the replaced topic can itself be restored.",
		Example: "  kvorum topic restore orders --dry-run\n  kvorum topic restore orders\n  kvorum topic restore orders --replace\n" +
			"  kvorum topic restore orders --as orders-old",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if how.Transactions, err = transactionEnd(transactions); err != nil {
				return err
			}
			access, err := flags.Access(cmd)
			if err != nil {
				return err
			}
			if how.Replace {
				if err := confirmReplace(cmd, flags, access, args[0], how); err != nil {
					return fmt.Errorf("restore topic %s: %w", args[0], err)
				}
			}
			t, err := undelete.RestoreTopic(cmd.Context(), access, args[0], how)
			if err != nil {
				return fmt.Errorf("restore topic %s: %w", args[0], err)
			}
			return output.ReportResult(cmd, how.DryRun, "restore", "restored", []string{cmp.Or(how.As, t.Name)})
		},
	}
	cmd.Flags().StringVar(&how.As, "as", "", "restore the topic under this name")
	cmd.Flags().BoolVar(&how.Replace, "replace", false, "delete the existing topic with the same name")
	cmd.Flags().BoolVar(&how.AcceptLoss, "accept-loss", false, "if no in-sync replica remains, restore from the longest log, which may lack records")
	cmd.Flags().StringVar(&transactions, "transactions", "", "how to end the transactions that were open at deletion: commit or abort")
	cli.AddDryRun(cmd, &how.DryRun)
	cli.AddYes(cmd, nil)
	output.AddResults(cmd)
	return cmd
}

// transactionEnd parses the value of --transactions.
func transactionEnd(flag string) (undelete.TransactionEnd, error) {
	switch end := undelete.TransactionEnd(flag); end {
	case "", undelete.CommitOpen, undelete.AbortOpen:
		return end, nil
	}
	return "", exit.UsageError(fmt.Sprintf("invalid --transactions %q: must be commit or abort", flag))
}

// confirmReplace reports whether the topic that --replace deletes can be restored, and asks for confirmation. A dry run finds the topic's name, because
// the argument may be a topic ID.
func confirmReplace(cmd *cobra.Command, flags *connect.BrokerFlags, access admin.Access, nameOrID string, how undelete.Restoration) error {
	how.DryRun = true
	deleted, err := undelete.RestoreTopic(cmd.Context(), access, nameOrID, how)
	if err != nil {
		return err
	}
	return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
		name := cmp.Or(how.As, deleted.Name)
		reportRestorable(ctx, cmd, c, []string{name})
		return cli.ConfirmOnCluster(ctx, cmd, c, "Delete the current topic "+name+" and replace it with the restored one")
	})
}

// reportRestorable reports whether topics that are about to be deleted can be restored afterwards. Topics with the same
// forecast share a line.
func reportRestorable(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, names []string) {
	var distinct []undelete.RestoreForecast
	topics, forecasts := map[undelete.RestoreForecast][]string{}, undelete.ForecastRestore(ctx, c, names)
	for _, name := range names {
		if f, exists := forecasts[name]; exists {
			if topics[f] == nil {
				distinct = append(distinct, f)
			}
			topics[f] = append(topics[f], name)
		}
	}
	for _, f := range distinct {
		if list := strings.Join(topics[f], ", "); f.Restorable == undelete.FullyRestorable {
			output.Fprintf(cmd.ErrOrStderr(), "note: %s %s: `kvorum topic restore` restores a topic, `kvorum topic purge` frees its disk space\n", list, f)
		} else {
			output.Fprintf(cmd.ErrOrStderr(), "warning: %s %s\n", list, f)
		}
	}
}

func purgeCommand(flags *connect.BrokerFlags) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "purge TOPIC|ID", Short: "Permanently remove the retained data of a deleted topic", Args: cobra.ExactArgs(1),
		Long: "Permanently remove the retained data of a deleted topic to free its disk space. This cannot be undone.\n\n" +
			"The brokers also delete the topic's remote segments, backups, set-aside records and stray logs.\n\n" +
			"Specify the topic ID while a broker is down, because it may retain another topic with the same name.\n" +
			"Also specify it if no broker retains the topic's logs any longer; this requires DELETE on the cluster.",
		Example: "  kvorum topic purge orders --dry-run\n  kvorum topic purge orders",
		RunE: func(cmd *cobra.Command, args []string) error {
			access, err := flags.Access(cmd)
			if err != nil {
				return err
			}
			if err := purge(cmd, flags, access, args[0], dryRun); err != nil {
				return fmt.Errorf("purge topic %s: %w", args[0], err)
			}
			return nil
		},
	}
	cli.AddDryRun(cmd, &dryRun)
	cli.AddYes(cmd, nil)
	output.AddResults(cmd)
	return cmd
}

func purge(cmd *cobra.Command, flags *connect.BrokerFlags, access admin.Access, nameOrID string, dryRun bool) error {
	t, err := undelete.PlanPurge(cmd.Context(), access, nameOrID)
	if err != nil {
		return err
	}
	if cli.Prompts(cmd) {
		err := flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
			return cli.ConfirmOnCluster(ctx, cmd, c, fmt.Sprintf("Permanently remove the deleted topic %s (%s)", t.Name, output.Bytes(t.Bytes)))
		})
		if err != nil {
			return err
		}
	}
	if !dryRun {
		// The ID selects the topic that was confirmed, even if another topic with its name has been deleted since.
		if _, err := undelete.PurgeTopic(cmd.Context(), access, t.ID.String()); err != nil {
			return err
		}
	}
	err = output.ReportResult(cmd, dryRun, "purge", "purged", []string{t.Name})
	output.RecordDetails(cmd, t)
	if dryRun || err != nil {
		return err
	}
	return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error { return connect.AwaitBrokers(ctx, cmd, c, nil) })
}
