package partitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin"
	"kvorum/admin/balancing"
	"kvorum/admin/reassign"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/protocol/balancer"
)

// addTopics adds the --topics flag, which filters reassignments by topic.
func addTopics(cmd *cobra.Command, topics *[]string) {
	cmd.Flags().StringSliceVar(topics, "topics", nil, "only the reassignments of these comma-separated topics")
}

func statusCommand(flags *connect.BrokerFlags) *cobra.Command {
	var topics []string
	var out output.Printer
	cmd := &cobra.Command{
		Use: "status", Short: "Show the reassignments in progress", Args: cobra.NoArgs,
		Long: "Show the partition reassignments in progress, including those started by other tools or by the\n" +
			"balancer, and how much data has been copied. The output also lists the topics with a replication\n" +
			"throttle.",
		Example: "  kvorum partitions status\n  kvorum partitions status --topics orders -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				moving, status, err := movesWithOwners(ctx, c, topics)
				if err != nil {
					return err
				}
				if err := showMoving(cmd, &out, moving, status); err != nil || !out.IsTable() {
					return err
				}
				if n := countOfBalancer(moving, status); n > 0 {
					output.Fprintf(cmd.OutOrStdout(), "\nthe balancer is moving %s: `kvorum cluster balancer status` shows why, and the time left\n",
						output.PartitionCount(n))
				}
				throttled, err := reassign.Throttled(ctx, c)
				if err == nil && len(throttled) > 0 {
					output.Fprintf(cmd.OutOrStdout(), "\nreplicas of %s are throttled: change the rate with `kvorum partitions throttle`, or remove it with off\n",
						output.AbbreviateList(throttled))
				}
				return err
			})
		},
	}
	addTopics(cmd, &topics)
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

// showMoving prints reassignments. The table has a column for the balancer's goal only if the balancer owns one of them. status may be nil.
func showMoving(cmd *cobra.Command, out *output.Printer, moving []reassign.Moving, status *balancer.Status) error {
	type owned struct {
		reassign.Moving
		BalancerGoal string `json:"balancer_goal,omitempty"`
	}
	shown := make([]owned, len(moving))
	rows := [][]string{{"PARTITION", "FROM", "TO", "CAUGHT UP", "COPIED", "TOTAL", "BALANCER GOAL"}}
	for i, m := range moving {
		shown[i] = owned{m, balancing.GoalOf(status, m.Topic, m.Partition)}
		move := m.Move()
		rows = append(rows, []string{output.PartitionName(m.Topic, m.Partition), output.IDs(move.From), output.IDs(move.To), output.IDs(m.CaughtUp),
			output.Bytes(m.Copied), output.Bytes(m.Bytes), output.OrDash(shown[i].BalancerGoal)})
	}
	if countOfBalancer(moving, status) == 0 {
		for i, row := range rows {
			rows[i] = row[:len(row)-1]
		}
	}
	return out.PrintOr(cmd, "no reassignments in progress", shown, rows)
}

func waitCommand(flags *connect.BrokerFlags) *cobra.Command {
	var topics []string
	var dryRun bool
	cmd := &cobra.Command{
		Use: "wait", Short: "Wait for reassignments to complete and remove their throttle", Args: cobra.NoArgs,
		Long: "Wait for all reassignments in progress to complete, including those started by other tools, and then\n" +
			"remove their throttle. The command shows the progress while it waits. It also waits for the moves\n" +
			"that the balancer has in progress, but not for the rest of the balancer's plan.\n\n" +
			"Exits with status 1 if a reassignment was canceled.",
		Example: "  kvorum partitions wait\n  kvorum partitions wait --topics orders && echo done",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				moving, err := reassign.MovesOf(ctx, c, topics)
				if err != nil {
					return err
				}
				if len(moving) == 0 {
					output.Fprintln(cmd.OutOrStdout(), "no reassignments in progress")
				}
				switch {
				case dryRun:
					return previewWait(ctx, cmd, c, moving, topics)
				case len(moving) == 0:
					return reassign.Unthrottle(ctx, c, topics)
				}
				w := Waiter{Cluster: c, Moves: MovesOf(moving), Topics: topics}
				if err := w.Wait(ctx, cmd, true); err != nil {
					return err
				}
				recordMoves(cmd, moving, output.Result{Action: "wait"})
				return nil
			})
		},
	}
	addTopics(cmd, &topics)
	cli.AddDryRun(cmd, &dryRun)
	output.AddResults(cmd)
	return cmd
}

// previewWait prints the reassignments that the command would wait for, and the topics whose throttle it would then remove.
func previewWait(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, moving []reassign.Moving, topics []string) error {
	throttled, err := reassign.Throttled(ctx, c)
	if err != nil {
		return err
	}
	recordMoves(cmd, moving, output.Result{Action: "wait", DryRun: true})
	if len(moving) > 0 {
		output.Fprintf(cmd.OutOrStdout(), "would wait for the reassignment of %s\n", output.PartitionCount(len(moving)))
	}
	if throttled = slices.DeleteFunc(throttled, func(t string) bool { return len(topics) > 0 && !slices.Contains(topics, t) }); len(throttled) > 0 {
		output.Fprintf(cmd.OutOrStdout(), "would remove the throttle of the finished reassignments of %s\n", output.AbbreviateList(throttled))
	}
	return nil
}

// recordMoves adds a copy of result to the JSON output for each reassigned partition.
func recordMoves(cmd *cobra.Command, moving []reassign.Moving, result output.Result) {
	for _, m := range moving {
		result.Name = output.PartitionName(m.Topic, m.Partition)
		output.Record(cmd, result)
	}
}

// MovesOf returns reassignments in progress as moves.
func MovesOf(moving []reassign.Moving) []reassign.Move {
	var moves []reassign.Move
	for _, m := range moving {
		moves = append(moves, m.Move())
	}
	return moves
}

func throttleCommand(flags *connect.BrokerFlags) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "throttle RATE|off", Short: "Change or remove the replication throttle", Args: cobra.ExactArgs(1),
		Long: "Set the replication throttle for the reassignments in progress. RATE is the maximum number of bytes\n" +
			"per second that each broker sends and receives.\n\n" +
			"Specify off to remove all replication throttles, including those left over from earlier\n" +
			"reassignments.\n\n" +
			"The balancer throttles its own moves, and this command leaves them alone. Their rate is the dynamic\n" +
			"config kvorum.balancer.throttle.bytes.per.second.",
		Example: "  kvorum partitions throttle 50MB\n  kvorum partitions throttle off --dry-run\n  kvorum partitions throttle off",
		RunE: func(cmd *cobra.Command, args []string) error {
			off := args[0] == "off"
			var rate cli.ByteRate
			if err := rate.Set(args[0]); err != nil && !off {
				return exit.UsageError(fmt.Sprintf("%q: %v, or off", args[0], err))
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				if off {
					return throttleOff(ctx, cmd, c, dryRun)
				}
				return throttleMoves(ctx, cmd, c, rate, dryRun)
			})
		},
	}
	cli.AddDryRun(cmd, &dryRun)
	output.AddResults(cmd)
	return cmd
}

func throttleOff(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, dryRun bool) error {
	probe := balancing.Probe(ctx, c)
	defer probe()
	result, text := output.Result{Name: "all brokers", Action: "remove throttles", DryRun: dryRun}, "all replication throttles removed"
	if dryRun {
		throttled, err := reassign.Throttled(ctx, c)
		if err != nil {
			return err
		}
		result.Details = map[string][]string{"topics": append([]string{}, throttled...)}
		text = "would remove all replication throttles; throttled topics: " + cmp.Or(output.AbbreviateList(throttled), "none")
	} else if err := reassign.UnthrottleAll(ctx, c); err != nil {
		return err
	}
	output.Record(cmd, result)
	output.Fprintln(cmd.OutOrStdout(), text)
	if status := probe(); status != nil && len(status.Moving) > 0 {
		output.Fprintf(cmd.ErrOrStderr(), "warning: the balancer's moves stay throttled: %s\n", changeBalancerRate)
	}
	return nil
}

func throttleMoves(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, rate cli.ByteRate, dryRun bool) error {
	moving, err := reassign.Moves(ctx, c)
	if err != nil {
		return err
	}
	status := balancing.Probe(ctx, c)()
	if n := countOfBalancer(moving, status); n > 0 {
		skipped := fmt.Sprintf("the balancer is moving %s with its own throttle: %s", output.PartitionCount(n), changeBalancerRate)
		if n == len(moving) {
			return errors.New("no throttle changed: " + skipped)
		}
		output.Fprintf(cmd.ErrOrStderr(), "warning: %s\n", skipped)
		moving = slices.DeleteFunc(moving, func(m reassign.Moving) bool { return balancing.GoalOf(status, m.Topic, m.Partition) != "" })
	}
	if len(moving) == 0 {
		return errors.New("no reassignments in progress to throttle: start a throttled one with `kvorum partitions move --throttle`")
	}
	verb := "throttled"
	if dryRun {
		verb = "would throttle"
	} else if err := reassign.Throttle(ctx, c, MovesOf(moving), int64(rate)); err != nil {
		return err
	}
	recordMoves(cmd, moving, output.Result{Action: "throttle", DryRun: dryRun, Details: map[string]int64{"bytes_per_second": int64(rate)}})
	output.Fprintf(cmd.OutOrStdout(), "%[1]s to %[3]s/s per broker for the reassignment of %[2]s\n", verb, output.PartitionCount(len(moving)),
		output.Bytes(int64(rate)))
	return nil
}

func cancelCommand(flags *connect.BrokerFlags) *cobra.Command {
	var topics []string
	var dryRun bool
	var out output.Printer
	cmd := &cobra.Command{
		Use: "cancel", Short: "Cancel the reassignments in progress", Args: cobra.NoArgs,
		Long: "Cancel the reassignments in progress and remove their throttle. The partitions revert to their\n" +
			"original replicas, and the data copied so far is deleted. A copy that has caught up, or has not\n" +
			"fetched from the current leader, becomes a stray log instead: see `kvorum partitions strays`.\n\n" +
			"If no original replica is in sync, the cancellation fails. With unclean.leader.election.enable=true,\n" +
			"it can succeed, and the partition then loses the records that only the new replicas have.\n\n" +
			"This includes the balancer's moves. To keep the balancer from starting them again, first run\n" +
			"`kvorum cluster balancer pause`.",
		Example: "  kvorum partitions cancel --dry-run\n  kvorum partitions cancel --topics orders",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				moving, status, err := movesWithOwners(ctx, c, topics)
				if err != nil {
					return err
				}
				warnOfRestart(cmd, moving, status)
				if !dryRun && len(moving) > 0 {
					if err := reassign.CancelMoves(ctx, c, moving); err != nil {
						return cancelFailure(err, len(moving))
					}
					if err := reassign.Unthrottle(ctx, c, topics); err != nil {
						return fmt.Errorf("the reassignments were canceled, but their throttle was not removed: %w; remove it with `kvorum partitions throttle off`", err)
					}
				}
				if err := showMoving(cmd, &out, moving, status); err != nil || len(moving) == 0 || !out.IsTable() {
					return err
				}
				output.Fprintln(cmd.OutOrStdout())
				return output.ReportResult(cmd, dryRun, "cancel the reassignment", "reassignment canceled", []string{output.PartitionCount(len(moving))})
			})
		},
	}
	addTopics(cmd, &topics)
	cli.AddDryRun(cmd, &dryRun)
	out.Add(cmd)
	return cmd
}

// cancelFailure adds the next steps to the error from canceling the given number of reassignments.
func cancelFailure(err error, moves int) error {
	if errors.Is(err, kerr.InvalidReplicaAssignment) {
		err = fmt.Errorf("%w; start the brokers of the original replicas, and cancel again when one of them is in sync", err)
	}
	if moves > 1 {
		err = fmt.Errorf("%w; other reassignments may have been canceled: `kvorum partitions status` shows the remaining ones and their throttles", err)
	}
	return err
}
