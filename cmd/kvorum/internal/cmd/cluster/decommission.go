package cluster

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/balancing"
	"kvorum/admin/reassign"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

// defaultDrainThrottle equals the default of kvorum.balancer.throttle.bytes.per.second, so that a decommission has the same effect on every cluster.
const defaultDrainThrottle = 50 << 20

// decommissionFlags holds the flags of `kvorum cluster decommission`.
type decommissionFlags struct {
	connection             *connect.BrokerFlags
	throttle               cli.ByteRate
	cancel, noWait, dryRun bool
	out                    output.Printer
}

func decommissionCommand(flags *connect.BrokerFlags) *cobra.Command {
	f := decommissionFlags{connection: flags}
	cmd := &cobra.Command{
		Use: "decommission ID", Short: "Move all replicas off a broker and unregister it", Args: cobra.ExactArgs(1),
		Long: "Move all replicas off a broker and unregister it. The broker can be running or permanently lost. The\n" +
			"command shows the progress until the broker is empty. If you interrupt it, the replicas keep moving.\n" +
			"Run it again to resume waiting.\n\n" +
			"The balancer on the active controller does the work, in every balancer mode. It places no new\n" +
			"replicas on the broker, and throttles the moves to kvorum.balancer.throttle.bytes.per.second.\n\n" +
			"If the controllers have no balancer, as in Apache Kafka, this command reassigns the replicas itself.\n" +
			"It can then unregister the broker only after the broker has stopped. Stop the empty broker and run\n" +
			"the command again.\n\n" +
			"With --cancel, the moves in progress are reverted. Replicas that have already moved stay where they\n" +
			"are. After a completed decommission, --cancel lets the broker register again.",
		Example: "  kvorum cluster decommission 4 --dry-run\n  kvorum cluster decommission 4\n  kvorum cluster decommission 4 --no-wait --yes\n" +
			"  kvorum cluster decommission 4 --cancel",
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := strconv.ParseInt(args[0], 10, 32)
			if err != nil || id < 0 {
				return exit.UsageError(fmt.Sprintf("invalid broker ID %q: must be a non-negative integer", args[0]))
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				d := &decommission{decommissionFlags: &f, cmd: cmd, cluster: c, report: decommissionReport{Broker: int32(id), DryRun: f.dryRun}}
				return d.run(ctx)
			})
		},
	}
	cmd.Flags().BoolVar(&f.cancel, "cancel", false, "cancel the decommission")
	cmd.Flags().BoolVar(&f.noWait, "no-wait", false, "return when the decommission has started")
	cmd.Flags().Var(&f.throttle, "throttle", "on a cluster without a balancer, the replication throttle in bytes per second per broker (default: 50MiB)")
	cmd.MarkFlagsMutuallyExclusive("cancel", "no-wait")
	cmd.MarkFlagsMutuallyExclusive("cancel", "throttle")
	cli.AddDryRun(cmd, &f.dryRun)
	cli.AddYes(cmd, nil)
	f.out.Add(cmd)
	return cmd
}

// decommissionStage is the stage that a decommission has reached when the command ends. In a dry run, it is the stage before any change.
type decommissionStage string

// The stages. Scripts may rely on these values.
const (
	stageNone     decommissionStage = "not-started"
	stageDraining decommissionStage = "draining"
	stageDrained  decommissionStage = "drained" // empty, but running and still registered; only without a balancer
	stageDone     decommissionStage = "done"
	stageCanceled decommissionStage = "canceled"
)

// decommissionReport is the JSON output of the command.
type decommissionReport struct {
	Broker int32             `json:"broker"`
	State  decommissionStage `json:"state"`
	DryRun bool              `json:"dry_run"`
	// ByBalancer is false if the command reassigns the replicas itself.
	ByBalancer bool `json:"by_balancer"`
	// Replicas and Bytes are the replicas that remained to be moved when the command started, and their size. Bytes is -1 if it is unknown.
	Replicas int   `json:"replicas"`
	Bytes    int64 `json:"bytes"`
	// Moves is set in a dry run.
	Moves []reassign.Move `json:"moves,omitempty"`
	// Voter is true if the node is also a controller, which a decommission does not remove from the quorum.
	Voter bool `json:"voter"`
}

// decommission is one run of the command.
type decommission struct {
	*decommissionFlags
	cmd     *cobra.Command
	cluster *admin.Cluster
	report  decommissionReport
}

// errNoBalancer means that the controller cannot run the decommission, so that the client must.
var errNoBalancer = errors.New("the balancer is not available")

func (d *decommission) run(ctx context.Context) (err error) {
	if d.report.Voter, err = balancing.IsVoter(ctx, d.cluster, d.report.Broker); err != nil {
		return err
	}
	d.report.ByBalancer = true
	if err = d.withBalancer(ctx, balancing.New(d.cluster)); errors.Is(err, errNoBalancer) {
		d.report.ByBalancer = false
		err = d.fromClient(ctx)
	}
	if err != nil || d.out.IsTable() {
		return err
	}
	return d.out.Print(d.cmd, d.report, nil)
}

// say prints a line of the text output. It adds the connection flags to the commands that the line recommends.
func (d *decommission) say(format string, args ...any) {
	if d.out.IsTable() {
		output.Fprintf(d.cmd.OutOrStdout(), "%s\n", d.connection.AddToAdvice(d.cmd, fmt.Sprintf(format, args...)))
	}
}

// work describes the replicas to move.
func (d *decommission) work() string {
	return output.Count(d.report.Replicas, "replica") + " to move, " + copyText(d.report.Bytes)
}

// preview prints the result of a dry run.
func (d *decommission) preview(moves []reassign.Move) error {
	if d.report.Moves = moves; d.out.IsTable() && len(moves) > 0 {
		rows := [][]string{{"PARTITION", "FROM", "TO", "SIZE"}}
		for _, m := range moves {
			rows = append(rows, []string{output.PartitionName(m.Topic, m.Partition), output.IDs(m.From), output.IDs(m.To), output.Bytes(m.Bytes)})
		}
		if err := output.WriteTable(d.cmd.OutOrStdout(), rows); err != nil {
			return err
		}
		d.say("")
	}
	d.say("would decommission broker %d: %s", d.report.Broker, d.work())
	d.sayVoter()
	return nil
}

func (d *decommission) confirm(ctx context.Context) error {
	return cli.ConfirmOnCluster(ctx, d.cmd, d.cluster, fmt.Sprintf("Decommission broker %d (%s)", d.report.Broker, d.work()))
}

// detach ends a run with --no-wait.
func (d *decommission) detach() {
	d.report.State = stageDraining
	d.say("follow the progress with `kvorum cluster decommission %d`, or add --cancel to cancel it", d.report.Broker)
}

// detached returns the error for a wait that ends before the decommission does.
func (d *decommission) detached(ctx context.Context, cause error) error {
	if ctx.Err() != nil {
		cause = errors.New("interrupted")
	}
	return fmt.Errorf("%w: the decommission of broker %d remains in progress: %s", cause, d.report.Broker,
		d.connection.AddToAdvice(d.cmd, fmt.Sprintf("resume waiting with `kvorum cluster decommission %d`, or add --cancel to cancel it", d.report.Broker)))
}

// sayVoter points out that a combined node remains a controller.
func (d *decommission) sayVoter() {
	if d.report.Voter {
		d.say("node %[1]d is also a controller and remains a voter: to retire the node, run `kvorum quorum remove %[1]d` before you stop it; "+
			"otherwise keep it running, and set process.roles=controller before its next restart", d.report.Broker)
	}
}

// canceled reports the result of --cancel.
func (d *decommission) canceled(effect string) {
	if d.dryRun {
		d.say("would cancel the decommission of broker %d: %s", d.report.Broker, effect)
		return
	}
	d.report.State = stageCanceled
	d.say("canceled the decommission of broker %d: %s", d.report.Broker, effect)
}

// nothingToCancel is an error, so that a mistyped ID does not look like a canceled decommission.
func (d *decommission) nothingToCancel() error {
	return fmt.Errorf("nothing to cancel: broker %d is not being decommissioned", d.report.Broker)
}
