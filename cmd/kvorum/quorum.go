package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/internal/kafka"
)

func quorumCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "quorum", Short: "Look at the controllers, add, remove and recover them, and back up what they know",
		Args: cobra.NoArgs, RunE: needSubcommand,
	}
	cmd.AddCommand(quorumStatus(), quorumChange(true), quorumChange(false), quorumRecover(), quorumBackup(), quorumRestore())
	return cmd
}

// quorumChange is `quorum add`, or `quorum remove`.
func quorumChange(add bool) *cobra.Command {
	var from controllerFlags
	var dryRun bool
	var out output
	cmd := &cobra.Command{
		Use: "add ID...", Short: "Give controllers that follow the quorum a vote", Args: cobra.MinimumNArgs(1),
		Long: "Add makes running controllers part of the quorum, one after the other, and waits until each has\n" +
			"caught up. They have been formatted with `kvorum storage format --no-initial-controllers` and\n" +
			"started: `kvorum quorum status` shows them as observers. Brokers need no restart.\n\n" +
			"A quorum goes on while a majority of its controllers runs: 2 of 3, 3 of 5. After the first change\n" +
			"controllers of releases before this one do not start in it.",
		Example: "  kvorum quorum add 4 5 --dry-run\n  kvorum quorum add 4 5 --bootstrap-controller host1:9093,host2:9093",
	}
	if !add {
		cmd.Use, cmd.Short = "remove ID...", "Take the votes of controllers, that run or are lost"
		cmd.Long = "Remove takes controllers out of the quorum, one after the other. It refuses to when too few of the\n" +
			"others run. A removed controller may be stopped then, and so may its machine; while it runs, it\n" +
			"follows the others without a vote. One that does not run is also unregistered, from metadata.version\n" +
			"4.4-IV2 on: run the command again after you have stopped a controller for good.\n\n" +
			"One whose disk is lost and that is to come back is replaced instead: `kvorum storage replace-controller`."
		cmd.Example = "  kvorum quorum remove 3 --dry-run\n  kvorum quorum remove 3"
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		access, err := from.access(cmd)
		if err != nil {
			return err
		}
		changes, err := changeQuorum(cmd.Context(), access, add, args, dryRun)
		if err != nil {
			return err
		}
		rows := [][]string{{"CONTROLLER", "DIRECTORY ID", "QUORUM AFTER IT", "RESULT"}}
		for _, c := range changes {
			rows = append(rows, changeRow(c))
		}
		return out.print(cmd, changes, rows)
	}
	from.add(cmd, time.Minute)
	addDryRun(cmd, &dryRun)
	out.add(cmd)
	return cmd
}

// changeQuorum adds or removes the controllers with these ids, each when the one before is done.
func changeQuorum(ctx context.Context, access admin.Access, add bool, texts []string, dryRun bool) ([]*admin.VoterChange, error) {
	var ids []kafka.NodeID
	for _, text := range texts {
		id, err := strconv.ParseInt(text, 10, 32)
		if err != nil || id < 0 {
			return nil, usageError(fmt.Sprintf("%q is not the id of a controller", text))
		}
		ids = append(ids, kafka.NodeID(id))
	}
	patience := access.Timeout
	access.Timeout = min(askTimeout, patience)
	if dryRun {
		return access.PlanVoterChanges(ctx, add, ids)
	}
	var changes []*admin.VoterChange
	for _, id := range ids {
		plan, err := access.PlanVoterChange(ctx, add, id)
		if err == nil {
			within, cancel := context.WithTimeout(ctx, patience)
			err = access.ChangeVoters(within, plan, !access.ThroughBrokers)
			cancel()
		}
		if err != nil {
			return nil, fmt.Errorf("controller %d: %w", id, err)
		}
		changes = append(changes, plan)
	}
	return changes, nil
}

func changeRow(c *admin.VoterChange) []string {
	result := map[bool]string{true: "would be added", false: "would be removed"}[c.Add]
	switch {
	case c.Done && c.Unregisters:
		result = "removed and unregistered"
	case c.Done:
		result = map[bool]string{true: "added", false: "removed: it may be stopped"}[c.Add]
	case c.Unregisters:
		result = "would be removed and unregistered"
	}
	var ids []string
	for _, id := range c.Voters {
		ids = append(ids, strconv.Itoa(int(id)))
	}
	return []string{strconv.Itoa(int(c.NodeID)), c.DirectoryID.String(), strings.Join(ids, ","), result}
}

func quorumStatus() *cobra.Command {
	var from controllerFlags
	var out output
	cmd := &cobra.Command{
		Use: "status", Short: "Show the active controller and how far each copy of the metadata log is", Args: cobra.NoArgs,
		Long: "Status exits with 2 if no controller is active or one of them is behind or gone.\n\n" +
			"Through brokers it needs an active controller. If there is none, run it on a node with\n" +
			"-c server.properties: it then connects to every controller and reports the state of each.",
		Example: "  kvorum quorum status\n  kvorum quorum status -b host1:9092\n  kvorum quorum status -c server.properties\n" +
			"  kvorum quorum status --bootstrap-controller host1:9093,host2:9093 -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			access, err := from.access(cmd)
			if err != nil {
				return err
			}
			status, err := access.Quorum(cmd.Context())
			if err != nil {
				return unhealthy(err)
			}
			now := time.Now()
			if out.table() {
				fmt.Fprintf(cmd.OutOrStdout(), "cluster %s, active controller %d, epoch %d, high watermark %d\n%s%s\n",
					status.ClusterID, status.Leader, status.Epoch, status.HighWatermark, wayBack(status), leftBehind(status, now))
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
			if err := out.print(cmd, status, rows); err != nil {
				return err
			}
			if err := status.Healthy(now); err != nil {
				return unhealthy(err)
			}
			return nil
		},
	}
	from.add(cmd, 5*time.Second)
	out.add(cmd)
	return cmd
}

// wayBack says until when controllers can run by an earlier release again.
func wayBack(s *admin.QuorumStatus) string {
	switch {
	case s.Changed == nil:
		return ""
	case *s.Changed:
		return "downgrade: a controller has been added or removed, so releases without dynamic quorum support cannot run these controllers\n"
	default:
		return "downgrade: no controller has been added or removed, so releases without dynamic quorum support can still run these controllers\n"
	}
}

// leftBehind names the controllers that nobody has unregistered.
func leftBehind(s *admin.QuorumStatus, now time.Time) string {
	var text strings.Builder
	for _, id := range s.Left(now) {
		fmt.Fprintf(&text, "controller %d has left and is still registered: `kvorum quorum remove %d` unregisters it\n", id, id)
	}
	return text.String()
}

func replicaRow(r admin.QuorumReplica, role string, now time.Time) []string {
	caughtUp := "never"
	if r.CaughtUpMs >= 0 {
		caughtUp = now.Sub(time.UnixMilli(r.CaughtUpMs)).Round(time.Millisecond).String() + " ago"
	}
	return []string{strconv.Itoa(int(r.ID)), role, offsetText(r.LogEndOffset), offsetText(r.Lag), caughtUp, orDash(r.Address), r.DirectoryID.String()}
}

func offsetText(o kafka.Offset) string {
	if o < 0 {
		return "-"
	}
	return strconv.FormatInt(int64(o), 10)
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}
