package topic

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/retentionholds"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

func retentionHoldCommand(flags *connect.BrokerFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "retention-hold", Short: "Review and resume retention and compaction after a recovery or restore", Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
		Long: "Review and release retention holds. Recovered or restored metadata can have a shorter retention than\n" +
			"a topic has had since, so the brokers suspend the retention and compaction of its topics until you\n" +
			"release them. See docs/operate/backup-and-restore.md.",
	}
	cmd.AddCommand(retentionHoldListCommand(flags), retentionHoldReleaseCommand(flags))
	return cmd
}

func retentionHoldListCommand(flags *connect.BrokerFlags) *cobra.Command {
	var out output.Printer
	cmd := &cobra.Command{
		Use: "list [TOPIC...]", Short: "List the held topics and what their release would delete",
		Long: "List the held topics with their current cleanup policy and retention. TO DELETE counts the records\n" +
			"that are beyond the retention limits, including records in tiered storage. TO COMPACT counts the\n" +
			"other records of a compacted topic, of which compaction retains only the latest for each key.\n\n" +
			"Sizes refer to one replica. Requires DESCRIBE on the cluster. Exits with status 1 if a partition\n" +
			"could not be measured, for example because it is offline.",
		Example: "  kvorum topic retention-hold list\n  kvorum topic retention-hold list orders -o json",
		RunE: func(cmd *cobra.Command, names []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				held, err := retentionholds.List(ctx, c, names)
				if err != nil {
					return err
				}
				return errors.Join(out.PrintOr(cmd, "No held topics found.", held, heldRows(held)), checkMeasured(held))
			})
		},
	}
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func heldRows(held []retentionholds.Topic) [][]string {
	amount := func(records, bytes int64) string {
		if records == 0 {
			return "0"
		}
		return fmt.Sprintf("%d (%s)", records, output.Bytes(bytes))
	}
	rows := [][]string{{"TOPIC", "CLEANUP.POLICY", "RETENTION.MS", "RETENTION.BYTES", "RECORDS", "TO DELETE", "TO COMPACT", "MEASURED"}}
	for _, t := range held {
		rows = append(rows, []string{
			t.Name, output.OrDash(t.CleanupPolicy), output.Decimal(t.RetentionMs), output.Decimal(t.RetentionBytes), amount(t.Records, t.Bytes),
			amount(t.ExpiredRecords, t.ExpiredBytes), amount(t.CompactableRecords, t.CompactableBytes),
			fmt.Sprintf("%d of %s", len(t.Partitions), output.PartitionCount(t.PartitionCount)),
		})
	}
	return rows
}

// checkMeasured returns an error if the counts of a topic are incomplete.
func checkMeasured(held []retentionholds.Topic) error {
	var incomplete []string
	for _, t := range held {
		if t.Unmeasured > 0 {
			incomplete = append(incomplete, t.Name)
		}
	}
	if len(incomplete) == 0 {
		return nil
	}
	return fmt.Errorf("the counts of %s are incomplete: a partition is offline, or its leader does not respond, cannot read the log, or ignores the hold "+
		"because it runs Apache Kafka or an earlier release", output.AbbreviateList(incomplete))
}

type releaseFlags struct {
	all, force, dryRun, yes bool
	out                     output.Printer
}

func retentionHoldReleaseCommand(flags *connect.BrokerFlags) *cobra.Command {
	var f releaseFlags
	cmd := &cobra.Command{
		Use: "release {TOPIC... | --all}", Short: "Resume the retention and compaction of held topics",
		Long: "Resume the retention and compaction of held topics. The command shows what their current configs\n" +
			"delete, and asks for confirmation. The deletion cannot be undone, so first correct outdated configs\n" +
			"with `kvorum topic alter-config`. Requires ALTER on the cluster.",
		Example: "  kvorum topic retention-hold release orders --dry-run\n  kvorum topic retention-hold release --all --yes",
		RunE: func(cmd *cobra.Command, names []string) error {
			if f.all == (len(names) > 0) {
				return exit.UsageError("specify either topics or --all")
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error { return f.run(ctx, cmd, c, names) })
		},
	}
	cmd.Flags().BoolVar(&f.all, "all", false, "release all held topics")
	cmd.Flags().BoolVar(&f.force, "force", false, "release topics even if some of their partitions could not be measured")
	cli.AddDryRun(cmd, &f.dryRun)
	cli.AddYes(cmd, &f.yes)
	f.out.Add(cmd)
	return cmd
}

func (f *releaseFlags) run(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, names []string) error {
	held, err := retentionholds.List(ctx, c, names)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !slices.ContainsFunc(held, func(t retentionholds.Topic) bool { return t.Name == name }) {
			return fmt.Errorf("topic %s is not held or does not exist, no changes made: see `kvorum topic retention-hold list`", name)
		}
	}
	if len(held) == 0 {
		return f.out.PrintOr(cmd, "No held topics found.", held, heldRows(held))
	}
	if err := checkMeasured(held); err != nil && !f.force {
		return fmt.Errorf("%w; no changes made: try again when `kvorum cluster health` passes, or use --force", err)
	}
	topics, expired, compactable := output.Count(len(held), "topic"), int64(0), int64(0)
	for _, t := range held {
		expired, compactable = expired+t.ExpiredRecords, compactable+t.CompactableRecords
	}
	if !f.dryRun && !f.yes {
		question := fmt.Sprintf("Release %s, permanently delete %d records and allow %d more to be compacted?", topics, expired, compactable)
		if err := errors.Join(output.WriteTable(cmd.ErrOrStderr(), heldRows(held)), cli.Confirm(cmd, question)); err != nil {
			return err
		}
	}
	if err := retentionholds.Release(ctx, c, held, f.dryRun); err != nil {
		return err
	}
	if f.dryRun {
		output.Fprintf(cmd.ErrOrStderr(), "Dry run: %s would be released.\n", topics)
	} else {
		output.Fprintf(cmd.ErrOrStderr(), "Released %s.\n", topics)
	}
	return f.out.Print(cmd, held, heldRows(held))
}
