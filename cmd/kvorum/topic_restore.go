package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
)

func topicDeleted(flags *brokerFlags) *cobra.Command {
	var out output
	cmd := &cobra.Command{
		Use: "deleted", Short: "List deleted topics that can be given back", Args: cobra.NoArgs,
		Long: "Deleted lists the topics of which brokers have kept the records: for kvorum.topic.restore.window.ms after the\n" +
			"deletion, a day by default, while kvorum.topic.restore.min.free.percent of their disks are free.",
		Example: "  kvorum topic deleted",
		RunE: func(cmd *cobra.Command, _ []string) error {
			access, err := flags.access(cmd)
			if err != nil {
				return err
			}
			topics, err := access.DeletedTopics(cmd.Context())
			if err != nil {
				return err
			}
			rows := [][]string{{"TOPIC", "ID", "PARTITIONS", "SIZE", "KEPT FOR", ""}}
			for _, t := range topics {
				rows = append(rows, deletedRow(t))
			}
			return out.print(cmd, topics, rows)
		},
	}
	out.add(cmd)
	return cmd
}

func deletedRow(t *admin.DeletedTopic) []string {
	var notes []string
	if len(t.Incomplete) > 0 {
		notes = append(notes, fmt.Sprintf("records may be missing in %d partitions", len(t.Incomplete)))
	}
	if len(t.Transactions) > 0 {
		notes = append(notes, fmt.Sprintf("transactions were open in %d partitions", len(t.Transactions)))
	}
	left := (time.Duration(t.LeftMs) * time.Millisecond).Round(time.Second)
	return []string{t.Name, t.ID.String(), fmt.Sprint(t.Partitions), bytesText(t.Bytes), left.String(), strings.Join(notes, ", ")}
}

func topicRestore(flags *brokerFlags) *cobra.Command {
	var how admin.Restoration
	var transactions string
	cmd := &cobra.Command{
		Use: "restore TOPIC|ID", Short: "Give a deleted topic back, with its records", Args: cobra.ExactArgs(1),
		Long: "Restore makes a deleted topic again as it was: with its id, configs, records, and the offsets that groups\n" +
			"had committed. `kvorum topic deleted` lists what can be given back.\n\n" +
			"Where the name is in use again, --as gives it another one, and --replace deletes the topic that has it, in the same\n" +
			"moment. The command first reports whether the replaced topic can be restored in turn.",
		Example: "  kvorum topic restore orders --dry-run\n  kvorum topic restore orders\n  kvorum topic restore orders --replace\n" +
			"  kvorum topic restore orders --as orders-old",
		RunE: func(cmd *cobra.Command, args []string) error {
			how.Transactions = admin.TransactionEnd(transactions)
			switch how.Transactions {
			case "", admin.CommitOpen, admin.AbortOpen:
			default:
				return usageError(fmt.Sprintf("--transactions %q is neither commit nor abort", transactions))
			}
			access, err := flags.access(cmd)
			if err != nil {
				return err
			}
			if how.Replace {
				if err := reportReplaced(cmd, flags, access, args[0], how); err != nil {
					return fmt.Errorf("restore topic %s: %w", args[0], err)
				}
			}
			t, err := access.RestoreTopic(cmd.Context(), args[0], how)
			if err != nil {
				return fmt.Errorf("restore topic %s: %w", args[0], err)
			}
			return say(cmd, how.DryRun, "restore", "restored", []string{cmp.Or(how.As, t.Name)})
		},
	}
	cmd.Flags().StringVar(&how.As, "as", "", "another name for it")
	cmd.Flags().BoolVar(&how.Replace, "replace", false, "delete the topic that has the name now")
	cmd.Flags().BoolVar(&how.AcceptLoss, "accept-loss", false, "take the longest log where none is left that was in sync")
	cmd.Flags().StringVar(&transactions, "transactions", "", "what becomes of transactions that were open: commit or abort")
	addDryRun(cmd, &how.DryRun)
	return cmd
}

// reportReplaced reports whether the topic that --replace deletes can be restored. A dry run finds its name, because the
// argument may be a topic ID.
func reportReplaced(cmd *cobra.Command, flags *brokerFlags, access admin.Access, nameOrID string, how admin.Restoration) error {
	how.DryRun = true
	deleted, err := access.RestoreTopic(cmd.Context(), nameOrID, how)
	if err != nil {
		return err
	}
	return flags.topics(cmd, func(ctx context.Context, t *admin.Topics) error {
		reportRestorable(ctx, cmd, t, []string{cmp.Or(how.As, deleted.Name)})
		return nil
	})
}

// reportRestorable reports whether topics that are about to be deleted can be restored afterwards. Topics with the same
// forecast share a line.
func reportRestorable(ctx context.Context, cmd *cobra.Command, t *admin.Topics, names []string) {
	var distinct []admin.RestoreForecast
	topics, forecasts := map[admin.RestoreForecast][]string{}, t.ForecastRestore(ctx, names)
	for _, name := range names {
		if f, exists := forecasts[name]; exists {
			if topics[f] == nil {
				distinct = append(distinct, f)
			}
			topics[f] = append(topics[f], name)
		}
	}
	for _, f := range distinct {
		if list := strings.Join(topics[f], ", "); f.Restorable == admin.FullyRestorable {
			fmt.Fprintf(cmd.ErrOrStderr(), "note: %s %s: `kvorum topic restore` restores a topic, `kvorum topic purge` frees its space\n", list, f)
		} else {
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: %s %s\n", list, f)
		}
	}
}

func topicPurge(flags *brokerFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "purge TOPIC|ID", Short: "Remove what is kept of a deleted topic", Args: cobra.ExactArgs(1),
		Long:    "Purge frees the room of a deleted topic now. It cannot be undone.",
		Example: "  kvorum topic purge orders",
		RunE: func(cmd *cobra.Command, args []string) error {
			access, err := flags.access(cmd)
			if err != nil {
				return err
			}
			t, err := access.PurgeTopic(cmd.Context(), args[0])
			if err != nil {
				return fmt.Errorf("purge topic %s: %w", args[0], err)
			}
			return say(cmd, false, "purge", "purged", []string{t.Name})
		},
	}
	return cmd
}
