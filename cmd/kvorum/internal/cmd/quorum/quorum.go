// Package quorum implements `kvorum quorum`, which inspects, changes, backs up and recovers the controller quorum.
package quorum

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/quorum"
	"kvorum/cmd/kvorum/internal/advice"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/kafka"
)

// Command returns the `kvorum quorum` command.
func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use: "quorum", Short: "Inspect, resize, back up and recover the controller quorum",
		Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
	}
	cmd.AddCommand(statusCommand(), changeCommand(true), changeCommand(false), recoverCommand(), backupCommand(), restoreCommand())
	return cmd
}

// changeCommand creates `kvorum quorum add` or `kvorum quorum remove`.
func changeCommand(add bool) *cobra.Command {
	var from connect.ControllerFlags
	var dryRun bool
	var out output.Printer
	cmd := &cobra.Command{
		Use: "add ID...", Short: "Add controllers to the quorum as voters", Args: cobra.MinimumNArgs(1),
		Long: "Add running controllers to the quorum as voters, one at a time, and wait for each to catch up. First\n" +
			"format them with `kvorum storage format --no-initial-controllers` and start them, so that `kvorum\n" +
			"quorum status` shows them as observers. The brokers do not need a restart.\n\n" +
			"The quorum is available while a majority of its voters is running: 2 of 3, or 3 of 5.",
		Example: "  kvorum quorum add 4 5 --dry-run\n  kvorum quorum add 4 5 --bootstrap-controller host1:9093,host2:9093",
	}
	if !add {
		cmd.Use, cmd.Short = "remove ID...", "Remove running or lost controllers from the quorum"
		cmd.Long = "Remove controllers from the quorum, one at a time. The command fails if too few of the remaining\n" +
			"controllers are running. A removed controller can be shut down, along with its machine. Until then,\n" +
			"it continues as an observer.\n\n" +
			"With metadata.version 4.4-IV2 or later, a controller that is not running is also unregistered. To\n" +
			"unregister a removed controller, run the command again after you have stopped it permanently.\n\n" +
			"To keep a controller whose disk is lost, use `kvorum storage replace-controller` instead."
		cmd.Example = "  kvorum quorum remove 3 --dry-run\n  kvorum quorum remove 3"
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		access, err := from.Access(cmd)
		if err != nil {
			return err
		}
		if !add {
			if err := confirmRemoval(cmd, access, args); err != nil {
				return err
			}
		}
		changes, err := changeQuorum(cmd.Context(), access, add, args, dryRun)
		if err != nil {
			return err
		}
		rows := [][]string{{"CONTROLLER", "DIRECTORY ID", "RESULTING VOTERS", "RESULT"}}
		for _, c := range changes {
			rows = append(rows, changeRow(c))
		}
		return out.Print(cmd, changes, rows)
	}
	from.Add(cmd, time.Minute)
	cli.AddDryRun(cmd, &dryRun)
	if !add {
		cli.AddYes(cmd, nil)
	}
	out.Add(cmd)
	return cmd
}

// confirmRemoval asks for confirmation on a terminal, after a dry run has shown that the removal is possible.
func confirmRemoval(cmd *cobra.Command, access admin.Access, ids []string) error {
	if !cli.Prompts(cmd) {
		return nil
	}
	plan, err := changeQuorum(cmd.Context(), access, false, ids, true)
	if err != nil {
		return err
	}
	return cli.Confirm(cmd, fmt.Sprintf("Remove %s from the quorum of cluster %s?", cli.Named("controller", ids), plan[0].ClusterID))
}

// changeQuorum adds or removes the controllers with the given IDs, one at a time.
func changeQuorum(ctx context.Context, access admin.Access, add bool, texts []string, dryRun bool) ([]*quorum.VoterChange, error) {
	var ids []kafka.NodeID
	for _, text := range texts {
		id, err := strconv.ParseInt(text, 10, 32)
		if err != nil || id < 0 {
			return nil, exit.UsageError(fmt.Sprintf("invalid controller ID %q", text))
		}
		ids = append(ids, kafka.NodeID(id))
	}
	totalTimeout := access.Timeout
	access.Timeout = min(connect.ControllerTimeout, totalTimeout)
	if dryRun {
		return quorum.PlanVoterChanges(ctx, access, add, ids)
	}
	var changes []*quorum.VoterChange
	for _, id := range ids {
		plan, err := quorum.PlanVoterChange(ctx, access, add, id)
		if err == nil {
			within, cancel := context.WithTimeout(ctx, totalTimeout)
			err = quorum.ChangeVoters(within, access, plan, !access.ThroughBrokers)
			cancel()
		}
		if err != nil {
			return nil, fmt.Errorf("controller %d: %w", id, err)
		}
		changes = append(changes, plan)
	}
	return changes, nil
}

func changeRow(c *quorum.VoterChange) []string {
	result := map[bool]string{true: "would be added", false: "would be removed"}[c.Add]
	switch {
	case c.Done && c.Unregisters:
		result = "removed and unregistered"
	case c.Done:
		result = map[bool]string{true: "added", false: "removed: safe to stop"}[c.Add]
	case c.Unregisters:
		result = "would be removed and unregistered"
	}
	var ids []string
	for _, id := range c.Voters {
		ids = append(ids, strconv.Itoa(int(id)))
	}
	return []string{strconv.Itoa(int(c.NodeID)), c.DirectoryID.String(), strings.Join(ids, ","), result}
}

func statusCommand() *cobra.Command {
	var from connect.ControllerFlags
	var out output.Printer
	cmd := &cobra.Command{
		Use: "status", Short: "Show the active controller and the lag of each metadata log replica", Args: cobra.NoArgs,
		Long: "Show the active controller and the replication lag of each voter and observer.\n\n" +
			"Through brokers, the command needs an active controller. If there is none, run it on a node with -c\n" +
			"server.properties. It then connects to every controller and reports the state of each.\n\n" +
			"Exits with status 2 if no controller is active, or if a controller is lagging or down. A controller\n" +
			"counts as down after 10 seconds without contact.",
		Example: "  kvorum quorum status\n  kvorum quorum status -b host1:9092\n  kvorum quorum status -c server.properties\n" +
			"  kvorum quorum status --bootstrap-controller host1:9093,host2:9093 -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			access, err := from.Access(cmd)
			if err != nil {
				return err
			}
			status, err := quorum.Describe(cmd.Context(), access)
			if err != nil {
				return advice.Unhealthy(err)
			}
			now := time.Now()
			if out.IsTable() {
				output.Fprintf(cmd.OutOrStdout(), "cluster %s, active controller %d, epoch %d, high watermark %d\n%s\n",
					status.ClusterID, status.Leader, status.Epoch, status.HighWatermark, output.Preformatted(staleRegistrations(status, now)))
			}
			rows := [][]string{{"NODE", "ROLE", "LOG END", "LAG", "LAST CAUGHT UP", "ADDRESS", "DIRECTORY ID"}}
			for _, r := range status.Voters {
				role := "follower"
				if r.ID == status.Leader {
					role = "leader"
				}
				rows = append(rows, replicaRow(r, role, now))
			}
			for _, r := range status.Observers {
				rows = append(rows, replicaRow(r, "observer", now))
			}
			if err := out.Print(cmd, status, rows); err != nil {
				return err
			}
			if err := status.Healthy(now); err != nil {
				return advice.Unhealthy(err)
			}
			return nil
		},
	}
	from.Add(cmd, 5*time.Second)
	connect.AddAsNode(cmd.Flags())
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

// staleRegistrations returns a line for each controller that has left the quorum but is still registered.
func staleRegistrations(s *quorum.Status, now time.Time) string {
	var text strings.Builder
	for _, id := range s.Left(now) {
		output.Fprintf(&text, "controller %d has left the quorum but is still registered: unregister it with `kvorum quorum remove %d`\n", id, id)
	}
	return text.String()
}

func replicaRow(r quorum.Replica, role string, now time.Time) []string {
	caughtUp := "never"
	if r.CaughtUpMs >= 0 {
		caughtUp = now.Sub(time.UnixMilli(r.CaughtUpMs)).Round(time.Millisecond).String() + " ago"
	}
	return []string{strconv.Itoa(int(r.ID)), role, output.Offset(r.LogEndOffset), output.Offset(r.Lag), caughtUp, output.OrDash(r.Address), r.DirectoryID.String()}
}
