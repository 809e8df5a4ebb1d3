// Package transaction implements `kvorum transaction`, which inspects and resolves transactions.
package transaction

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/transactions"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

// transactionStates lists the valid values of `kvorum transaction list --states`.
var transactionStates = []string{"Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Empty", "PrepareEpochFence", "Unknown"}

// Command returns the `kvorum transaction` command.
func Command() *cobra.Command {
	var flags connect.BrokerFlags
	cmd := &cobra.Command{Use: "transaction", Short: "List, describe and abort transactions, and find hanging transactions", Args: cobra.NoArgs,
		RunE: cli.NeedSubcommand}
	flags.Add(cmd)
	cmd.AddCommand(listCommand(&flags), describeCommand(&flags), abortCommand(&flags), findHangingCommand(&flags),
		resolveCommand(&flags))
	return cmd
}

func listCommand(flags *connect.BrokerFlags) *cobra.Command {
	var states []string
	var out output.Printer
	cmd := &cobra.Command{
		Use: "list", Short: "List transactional IDs and their states", Args: cobra.NoArgs,
		Example: "  kvorum transaction list\n  kvorum transaction list --states Ongoing -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cli.NormalizeStates(states, transactionStates); err != nil {
				return err
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				listed, err := transactions.List(ctx, c, states...)
				if listed == nil {
					return err
				}
				rows := [][]string{{"TRANSACTIONAL ID", "COORDINATOR", "STATE", "PRODUCER"}}
				for _, t := range listed {
					rows = append(rows, []string{t.ID, strconv.Itoa(int(t.Coordinator)), t.State, output.Decimal(t.ProducerID)})
				}
				return errors.Join(out.Print(cmd, listed, rows), err)
			})
		},
	}
	cmd.Flags().StringSliceVarP(&states, "states", "s", nil, "list only transactions in these comma-separated states, such as Ongoing")
	cli.Must(cmd.RegisterFlagCompletionFunc("states", cobra.FixedCompletions(transactionStates, cobra.ShellCompDirectiveNoFileComp)))
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func describeCommand(flags *connect.BrokerFlags) *cobra.Command {
	var out output.Printer
	cmd := &cobra.Command{
		Use: "describe TRANSACTIONAL-ID...", Short: "Show the producer, state and partitions of transactions",
		Args:    cobra.MinimumNArgs(1),
		Example: "  kvorum transaction describe payments\n  kvorum transaction describe payments -o json",
		RunE: func(cmd *cobra.Command, ids []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				described, failed := transactions.Describe(ctx, c, ids...)
				if len(described) == 0 {
					return failed
				}
				heads := [][]string{{"TRANSACTIONAL ID", "COORDINATOR", "STATE", "PRODUCER", "EPOCH", "TIMEOUT", "STARTED"}}
				partitions := [][]string{{"TRANSACTIONAL ID", "PARTITION"}}
				for _, t := range described {
					heads = append(heads, []string{t.ID, strconv.Itoa(int(t.Coordinator)), t.State, output.Decimal(t.ProducerID),
						strconv.Itoa(int(t.ProducerEpoch)), (time.Duration(t.TimeoutMs) * time.Millisecond).String(), output.UnixMillis(t.StartedMs)})
					for _, p := range t.Partitions {
						partitions = append(partitions, []string{t.ID, p})
					}
				}
				return errors.Join(out.PrintTables(cmd, described, heads, partitions), failed)
			})
		},
	}
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func findHangingCommand(flags *connect.BrokerFlags) *cobra.Command {
	var out output.Printer
	cmd := &cobra.Command{
		Use: "find-hanging [TOPIC]...", Short: "Find hanging transactions and print the commands that abort them",
		Long: "Find hanging transactions and print the commands that abort them. A hanging transaction is open in a\n" +
			"partition but unknown to its coordinator. It holds back the last stable offset, which blocks\n" +
			"read_committed consumers. GROUPS is the number of consumer groups that have not consumed past it.\n\n" +
			"The principal needs DESCRIBE on all transactional IDs. Otherwise, transactions that it cannot\n" +
			"describe are reported as hanging.",
		Example: "  kvorum transaction find-hanging\n  kvorum transaction find-hanging orders -o json",
		RunE: func(cmd *cobra.Command, topics []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				found, failed := transactions.FindHanging(ctx, c, topics...)
				if len(found) == 0 && failed != nil {
					return failed
				}
				rows := [][]string{{"TOPIC", "PARTITION", "START OFFSET", "PRODUCER", "EPOCH", "LAST WRITE", "GROUPS"}}
				endings := [][]string{{"ABORT WITH"}}
				for _, t := range found {
					rows = append(rows, []string{t.Topic, strconv.Itoa(int(t.Partition)), output.Decimal(t.StartOffset), output.Decimal(t.ProducerID),
						strconv.Itoa(int(t.ProducerEpoch)), output.UnixMillis(t.LastWriteMs), output.NumberOrDash(int64(t.Groups))})
					endings = append(endings, []string{
						fmt.Sprintf("kvorum transaction abort --topic %s --partition %d --start-offset %d", t.Topic, t.Partition, t.StartOffset)})
				}
				if len(found) == 0 {
					return out.PrintOr(cmd, "no hanging transactions found", found, rows)
				}
				return errors.Join(out.PrintTables(cmd, found, rows, endings), failed)
			})
		},
	}
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func abortCommand(flags *connect.BrokerFlags) *cobra.Command {
	var topic string
	var partition int32
	var start int64
	var dryRun bool
	cmd := &cobra.Command{
		Use: "abort [TRANSACTIONAL-ID]...", Short: "Abort transactions",
		Long: "Abort the ongoing transactions of the given transactional IDs. Their producers are fenced and must\n" +
			"be restarted. This cannot be undone.\n\n" +
			"To abort a hanging transaction, specify its topic, partition and start offset instead, as shown by\n" +
			"`kvorum transaction find-hanging`.",
		Example: "  kvorum transaction abort payments --dry-run\n  kvorum transaction abort payments\n" +
			"  kvorum transaction abort --topic orders --partition 3 --start-offset 1200",
		RunE: func(cmd *cobra.Command, ids []string) error {
			hanging := cmd.Flags().Changed("topic")
			if hanging == (len(ids) > 0) {
				return exit.UsageError("specify either transactional IDs, or a hanging transaction with --topic, --partition and --start-offset")
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				if !hanging {
					if err := cli.ConfirmOnCluster(ctx, cmd, c, "Abort the open transactions of "+cli.Named("transactional ID", ids)); err != nil {
						return err
					}
					return output.ReportEach(cmd, dryRun, "abort", "aborted", ids, transactions.Abort(ctx, c, dryRun, ids...))
				}
				name := fmt.Sprintf("%s at offset %d", output.PartitionName(topic, partition), start)
				t, err := transactions.HangingAt(ctx, c, topic, partition, start)
				if err == nil && cli.Prompts(cmd) {
					if err = cli.ConfirmOnCluster(ctx, cmd, c, "Abort the hanging transaction in "+name); err == nil {
						t, err = transactions.HangingAt(ctx, c, topic, partition, start) // The transaction may have ended during the prompt.
					}
				}
				if err == nil && !dryRun {
					err = transactions.AbortHanging(ctx, c, t)
				}
				if err != nil {
					return err
				}
				return output.ReportResult(cmd, dryRun, "abort", "aborted", []string{name})
			})
		},
	}
	cmd.Flags().StringVar(&topic, "topic", "", "topic of a hanging transaction")
	cmd.Flags().Int32Var(&partition, "partition", 0, "partition of the hanging transaction")
	cmd.Flags().Int64Var(&start, "start-offset", 0, "start offset of the hanging transaction")
	cmd.MarkFlagsRequiredTogether("topic", "partition", "start-offset")
	cli.AddDryRun(cmd, &dryRun)
	cli.AddYes(cmd, nil)
	output.AddResults(cmd)
	return cmd
}
