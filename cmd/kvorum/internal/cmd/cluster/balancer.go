package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/balancing"
	"kvorum/cmd/kvorum/internal/advice"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/cmd/partitions"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/clock"
	"kvorum/protocol/balancer"
)

func balancerCommand(flags *connect.BrokerFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "balancer", Short: "Show, pause or resume automatic partition balancing", Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
		Long: "The balancer runs on the active controller. It plans partition reassignments that spread replicas\n" +
			"over racks, replace the replicas of lost brokers, relieve full disks, and even out replicas, leaders\n" +
			"and network traffic. The dynamic config kvorum.balancer.mode selects what it does with its plan:\n\n" +
			"  off     It plans nothing.\n" +
			"  advise  It reports the plan here and in `kvorum cluster health`. This is the default.\n" +
			"  auto    It runs the plan.",
		Example: "  kvorum cluster balancer status\n  kvorum cluster config set kvorum.balancer.mode=auto\n  kvorum cluster balancer pause",
	}
	cmd.AddCommand(balancerStatusCommand(flags), balancerPauseCommand(flags), balancerResumeCommand(flags))
	return cmd
}

// defaultListedMoves is the number of planned moves that fits on a screen with the rest of the status.
const defaultListedMoves = 20

// balancerStatusFlags holds the flags of `kvorum cluster balancer status`.
type balancerStatusFlags struct {
	connection *connect.BrokerFlags
	moves      int
	planFile   string
	watch      bool
	out        output.Printer
}

func balancerStatusCommand(flags *connect.BrokerFlags) *cobra.Command {
	f := balancerStatusFlags{connection: flags}
	cmd := &cobra.Command{
		Use: "status", Short: "Show what the balancer is moving or would move, why, and the time left", Args: cobra.NoArgs,
		Long: "Show the balancer's mode, the moves in progress with their goal and the time left, the planned moves,\n" +
			"the reasons why moves do not start, and the load of each broker.\n\n" +
			"To run the plan of advise mode once, save it with --write-plan and pass the file to\n" +
			"`kvorum partitions move --file`. To let the balancer run all of its plans, use\n" +
			"`kvorum cluster config set kvorum.balancer.mode=auto`.",
		Example: "  kvorum cluster balancer status\n  kvorum cluster balancer status --watch\n  kvorum cluster balancer status --moves 1000 -o json\n" +
			"  kvorum cluster balancer status --write-plan plan.json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f.moves < 1 || f.moves > balancer.MaxPlanMoves {
				return exit.UsageError(fmt.Sprintf("invalid --moves %d: must be between 1 and %d", f.moves, balancer.MaxPlanMoves))
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error { return f.run(ctx, cmd, balancing.New(c)) })
		},
	}
	cmd.Flags().IntVar(&f.moves, "moves", defaultListedMoves, "maximum number of planned moves to list")
	cmd.Flags().StringVar(&f.planFile, "write-plan", "",
		"write the whole plan to this new file and the rollback plan to the same name plus .back, in kafka-reassign-partitions format")
	cmd.Flags().BoolVar(&f.watch, "watch", false, "keep running and print each change")
	cmd.MarkFlagsMutuallyExclusive("watch", "write-plan")
	f.out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func (f *balancerStatusFlags) run(ctx context.Context, cmd *cobra.Command, client *balancing.Client) error {
	requested := f.moves
	if f.planFile != "" {
		requested = balancer.MaxPlanMoves
	}
	status, err := client.Status(ctx, requested)
	if err != nil {
		return withoutBalancerHint(err)
	}
	if f.watch {
		return f.follow(ctx, cmd, client, status)
	}
	whole := status.Plan
	status.Plan.Moves = whole.Moves[:min(len(whole.Moves), f.moves)]
	if err := f.print(cmd, status); err != nil || f.planFile == "" {
		return err
	}
	return f.writePlan(cmd, &whole, status.NowMs-status.LastEvaluationMs)
}

func (f *balancerStatusFlags) print(cmd *cobra.Command, status *balancer.Status) error {
	if !f.out.IsTable() {
		return f.out.Print(cmd, status, nil)
	}
	return showBalancer(cmd.OutOrStdout(), status, func(text string) string { return f.connection.AddToAdvice(cmd, text) })
}

func (f *balancerStatusFlags) writePlan(cmd *cobra.Command, plan *balancer.Plan, ageMs int64) error {
	switch {
	case plan.TotalMoves == 0:
		output.Fprintln(cmd.ErrOrStderr(), "no plan written: the balancer has no planned moves")
		return nil
	case len(plan.Moves) < plan.TotalMoves:
		return fmt.Errorf("no plan written: the plan has %d moves, and the controller reports at most %d: use auto mode or `kvorum partitions balance`",
			plan.TotalMoves, len(plan.Moves))
	}
	if err := partitions.WritePlans(f.planFile, balancing.Reassignments(plan)); err != nil {
		return err
	}
	output.Fprintf(cmd.ErrOrStderr(), "plan written: %s\n",
		f.connection.AddToAdvice(cmd, fmt.Sprintf("run it with `kvorum partitions move --file %s --throttle 50MB`", f.planFile)))
	output.Fprintf(cmd.ErrOrStderr(), "the plan was computed %v ago, and does not reflect later changes\n", wholeSeconds(ageMs))
	return nil
}

// watchInterval is the polling interval of --watch.
const watchInterval = time.Second

// follow prints the first status and each change until the command is interrupted. It reports failed requests and retries them, because the balancer
// continues after a controller failover.
func (f *balancerStatusFlags) follow(ctx context.Context, cmd *cobra.Command, client *balancing.Client, status *balancer.Status) (err error) {
	for last := ""; ctx.Err() == nil; status, err = client.Status(ctx, f.moves) {
		var now string
		if err != nil {
			now = advice.Message(err)
		} else {
			now = fmt.Sprint(status.Mode, status.State, status.Controller, status.LastEvaluationMs, status.Holds, status.Moving, status.Plan.Goals,
				status.Throttle, status.Maintenance, len(status.Decommissions))
		}
		switch {
		case now == last:
		case err != nil:
			output.Fprintln(cmd.ErrOrStderr(), now)
		default:
			if f.out.IsTable() {
				output.Fprintf(cmd.OutOrStdout(), "--- %s\n", time.Now().Format(time.TimeOnly))
			}
			if err := f.print(cmd, status); err != nil {
				return err
			}
		}
		last = now
		clock.Sleep(ctx, watchInterval)
	}
	return nil
}

// withoutBalancerHint names the command that replaces the balancer on a cluster that has none.
func withoutBalancerHint(err error) error {
	if errors.Is(err, balancing.ErrUnsupported) {
		return fmt.Errorf("%w: `kvorum partitions balance` balances any Kafka cluster", err)
	}
	return err
}

func balancerPauseCommand(flags *connect.BrokerFlags) *cobra.Command {
	change := balancer.Change{Action: balancer.Pause}
	cmd := &cobra.Command{
		Use: "pause", Short: "Keep the balancer from starting moves", Args: cobra.NoArgs,
		Long: "Keep the balancer from starting moves, including the moves of a decommission, until you resume it.\n" +
			"The pause is stored in the cluster metadata, so it survives restarts.\n\n" +
			"Moves in progress continue. To revert them, run `kvorum partitions cancel` after the pause.",
		Example: "  kvorum cluster balancer pause\n  kvorum cluster balancer pause --reason 'network maintenance until 18:00'",
	}
	cmd.Flags().StringVar(&change.Reason, "reason", "", "note for other operators, which the status shows")
	return addBalancerChange(cmd, flags, &change, "paused", "already paused")
}

func balancerResumeCommand(flags *connect.BrokerFlags) *cobra.Command {
	change, now := balancer.Change{Action: balancer.Resume}, false
	cmd := &cobra.Command{
		Use: "resume", Short: "End a pause of the balancer, or its waiting periods", Args: cobra.NoArgs,
		Long: "End a pause that `kvorum cluster balancer pause` started. The command does not change the mode.\n\n" +
			"The balancer also waits on its own, for example after a broker has restarted. With --now, every wait\n" +
			"that `kvorum cluster balancer status` shows with a time left ends as if that time had passed. A\n" +
			"broker that is down then counts as lost, and auto mode replaces its replicas. Later waits still apply.",
		Example: "  kvorum cluster balancer resume\n  kvorum cluster balancer resume --now --dry-run\n  kvorum cluster balancer resume --now",
	}
	cmd.Flags().BoolVar(&now, "now", false, "also end the waiting periods that are running")
	send := addBalancerChange(cmd, flags, &change, "resumed", "not paused").RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if now {
			change.Action = balancer.ResumeNow
		}
		return send(cmd, args)
	}
	return cmd
}

// addBalancerChange makes cmd send change. did and unchanged are the texts for a request that changes the state and for one that does not.
func addBalancerChange(cmd *cobra.Command, flags *connect.BrokerFlags, change *balancer.Change, did, unchanged string) *cobra.Command {
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
			result, err := balancing.New(c).Alter(ctx, *change)
			if err != nil {
				return withoutBalancerHint(err)
			}
			showWarnings(cmd, result.Warnings)
			if !result.Changed && !output.Structured(cmd) {
				_, err := output.Fprintf(cmd.OutOrStdout(), "balancer: %s\n", unchanged)
				return err
			}
			err = output.ReportResult(cmd, change.ValidateOnly, cmd.Name(), did, []string{"balancer"})
			output.RecordDetails(cmd, balancer.Result{Changed: result.Changed, Ended: result.Ended})
			if !output.Structured(cmd) {
				for _, wait := range result.Ended {
					output.Fprintf(cmd.OutOrStdout(), "  without waiting although %s\n", wait)
				}
			}
			return err
		})
	}
	cli.AddDryRun(cmd, &change.ValidateOnly)
	output.AddResults(cmd)
	return cmd
}

func showWarnings(cmd *cobra.Command, warnings []string) {
	for _, w := range warnings {
		output.Fprintf(cmd.ErrOrStderr(), "warning: %s\n", w)
	}
}
