package quorum

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/metadata"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/kafka"
)

func recoverCommand() *cobra.Command {
	var from connect.BrokerFlags
	cmd := &cobra.Command{
		Use: "recover", Short: "Recover the quorum after a majority of controllers is permanently lost",
		Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
	}
	from.AddWithTimeout(cmd, 5*time.Second)
	cmd.AddCommand(recoveryCommand(&from, false), recoveryCommand(&from, true), cli.Declare(cli.ReadOnly, recoverShowCommand(&from)), recoverAbortCommand(&from))
	return cmd
}

// recoveryCommand creates `kvorum quorum recover plan` or `kvorum quorum recover execute`.
func recoveryCommand(from *connect.BrokerFlags, execute bool) *cobra.Command {
	var r metadata.Recovery
	var lost []int32
	var dryRun bool
	var out output.Printer
	cmd := &cobra.Command{
		Use: "plan [COPY...]", Short: "Show the metadata that a recovered quorum would start from, and what may be lost",
		Long: "Plan a quorum recovery without changing anything. The command fetches the cluster metadata from the\n" +
			"most up-to-date broker, and checks whether any broker has later metadata.\n\n" +
			"You can also specify copies of the metadata on disk. If no kvorum broker responds, you must specify\n" +
			"copies and omit --brokers. A copy is one of:\n\n" +
			"  - the log directory of a surviving, stopped controller, which can keep using the directory\n" +
			"  - the log directory of a stopped kvorum broker, or of an Apache Kafka broker, which may be running\n" +
			"  - a __cluster_metadata-0/*.checkpoint file, under its original name\n" +
			"  - a directory written by `kvorum quorum backup`\n\n" +
			"Also specify the log directory of every stopped node that has lost its metadata log but still has\n" +
			"its partitions, including nodes that were added after the copy was made. Each partition is assigned\n" +
			"to the brokers that have its logs, and the new quorum elects the most complete one.",
		Example: "  kvorum quorum recover plan --brokers host1:9092,host2:9092\n" +
			"  kvorum quorum recover plan --cluster-id ID /var/lib/kafka/logs\n" +
			"  kvorum quorum recover plan backup node-1/data node-2/data node-3/data",
	}
	if execute {
		cmd.Use, cmd.Short = "execute [COPY...] --to DIR", "Execute a quorum recovery and write the metadata for the new controllers"
		cmd.Long = "Execute the recovery that `kvorum quorum recover plan` shows. First, each broker makes a recovery\n" +
			"promise to follow neither the old controllers nor another recovery. Then the command writes one\n" +
			"directory per controller: DIR/1, DIR/2 and so on.\n\n" +
			"Copy DIR to each controller's machine, and format the controller with\n" +
			"`kvorum storage format --import`, passing all of these directories. The brokers do not need a\n" +
			"restart. If the command fails, run it again with the same DIR."
		cmd.Example = "  kvorum quorum recover execute --brokers host1:9092 --to /tmp/new\n" +
			"  kvorum storage format -c server.properties --import /tmp/new/1 --import /tmp/new/2 --import /tmp/new/3"
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		access, err := from.Access(cmd)
		if err != nil {
			return err
		}
		r.Copies, r.Lost, r.FromBrokers = args, nil, len(args) == 0 || from.Brokers != ""
		for _, id := range lost {
			r.Lost = append(r.Lost, kafka.BrokerID(id))
		}
		do := r.Plan
		switch {
		case dryRun:
			err = metadata.CheckRecoveryDir(r.To)
		case execute:
			do, err = r.Run, confirmRecovery(cmd, &r, access)
		}
		if err != nil {
			return err
		}
		plan, err := do(cmd.Context(), access)
		if err != nil {
			return err
		}
		if err := out.PrintTables(cmd, plan, recoveryCopies(plan), recoveryBrokers(plan), recoveryLost(plan), recoveryRows(plan)); err != nil {
			return err
		}
		return plan.Refusal()
	}
	flags := cmd.Flags()
	flags.StringVarP(&r.ClusterID, "cluster-id", "t", "", "cluster ID, if no broker or copy provides it")
	flags.StringVarP(&r.Controllers, "initial-controllers", "I", "",
		"controllers of the new quorum, as ID@HOST:PORT:DIRECTORY-ID,... (default: the old IDs and addresses)")
	flags.StringVar(&r.Take, "take", "", "recover from this copy even if later metadata exists; the plan shows what is lost")
	flags.Int32SliceVar(&lost, "lost", nil, "comma-separated IDs of unresponsive brokers to treat as lost instead of waiting for them")
	flags.BoolVar(&r.AcceptLoss, "accept-loss", false, "let partitions start empty if no log is found, for example because their topic was purged")
	out.Add(cmd)
	if !execute {
		return cli.Declare(cli.ReadOnly, cmd)
	}
	flags.StringVar(&r.To, "to", "", "output directory, which must be empty, not exist, or belong to an interrupted recovery")
	cli.Must(cmd.MarkFlagRequired("to"))
	cli.AddDryRun(cmd, &dryRun)
	cli.AddYes(cmd, nil)
	return cmd
}

// confirmRecovery shows the plan and asks for confirmation on a terminal.
func confirmRecovery(cmd *cobra.Command, r *metadata.Recovery, access admin.Access) error {
	if !cli.Prompts(cmd) {
		return nil
	}
	plan, err := r.Plan(cmd.Context(), access)
	if err != nil {
		return err
	}
	// The recovery gets its ID when it is executed, so the ID in this plan would be misleading.
	summary := slices.DeleteFunc(recoveryRows(plan), func(row []string) bool { return row[0] == "recovery" })
	err = errors.Join(plan.Refusal(), output.WriteTable(cmd.ErrOrStderr(), summary), output.WriteTable(cmd.ErrOrStderr(), recoveryLost(plan)))
	if err != nil {
		return err
	}
	return cli.Confirm(cmd, fmt.Sprintf("Replace the controller quorum of cluster %s? The brokers will no longer follow the old controllers.", plan.ClusterID))
}

func recoverShowCommand(from *connect.BrokerFlags) *cobra.Command {
	return recoveryStates(from, &cobra.Command{
		Use: "show", Short: "Show each broker's metadata offset and the recovery it takes part in", Args: cobra.NoArgs,
		Example: "  kvorum quorum recover show --brokers host1:9092",
	}, func(ctx context.Context, access admin.Access, _ []string) ([]metadata.RecoveryState, error) {
		return metadata.RecoveryStates(ctx, access)
	})
}

func recoverAbortCommand(from *connect.BrokerFlags) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "abort DIR|ID", Short: "Abort a quorum recovery", Args: cobra.ExactArgs(1),
		Long: "Abort a quorum recovery. The brokers can then take part in another recovery, or follow the old\n" +
			"controllers if those return. They never follow controllers created by the aborted recovery.\n\n" +
			"Specify the directory that was passed to execute, or the recovery ID from\n" +
			"`kvorum quorum recover show`.",
		Example: "  kvorum quorum recover abort /tmp/new --brokers host1:9092",
	}
	cli.AddDryRun(cmd, &dryRun)
	cli.AddYes(cmd, nil)
	return recoveryStates(from, cmd, func(ctx context.Context, access admin.Access, args []string) ([]metadata.RecoveryState, error) {
		id, err := kafka.ParseUUID(args[0])
		if err != nil {
			if id, err = metadata.BegunRecovery(args[0]); err != nil {
				return nil, err
			}
		}
		if !dryRun && !cli.Prompts(cmd) {
			return metadata.GiveUpRecovery(ctx, access, id)
		}
		states, err := metadata.RecoveryStates(ctx, access)
		if err != nil {
			return nil, err
		}
		released := output.Count(len(slices.DeleteFunc(slices.Clone(states), func(s metadata.RecoveryState) bool { return s.Recovery != id })), "broker")
		if dryRun {
			output.Fprintf(cmd.ErrOrStderr(), "dry run: would abort recovery %s and release %s\n", id, released)
			return states, nil
		}
		question := fmt.Sprintf("Abort recovery %s and release %s of the cluster at %s?", id, released, strings.Join(access.Brokers, ","))
		if err := cli.Confirm(cmd, question); err != nil {
			return nil, err
		}
		return metadata.GiveUpRecovery(ctx, access, id)
	})
}

// recoveryStates sets up cmd to query every broker and print its recovery state.
func recoveryStates(from *connect.BrokerFlags, cmd *cobra.Command,
	query func(context.Context, admin.Access, []string) ([]metadata.RecoveryState, error)) *cobra.Command {
	var out output.Printer
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		access, err := from.Access(cmd)
		if err != nil {
			return err
		}
		states, err := query(cmd.Context(), access, args)
		if err != nil {
			return err
		}
		rows := [][]string{{"BROKER", "ADDRESS", "LOG END", "EPOCH", "LAST CONTROLLER CONTACT", "RECOVERY"}}
		for _, s := range states {
			row := []string{fmt.Sprint(s.ID), s.Address, output.Offset(s.EndOffset), fmt.Sprint(s.LastEpoch),
				(time.Duration(s.SilentMs) * time.Millisecond).String() + " ago", "-"}
			if !s.Recovery.IsZero() {
				row[5] = s.Recovery.String()
			}
			if s.Error != "" {
				row = []string{fmt.Sprint(s.ID), s.Address, "-", "-", "-", s.Error}
			}
			rows = append(rows, row)
		}
		return out.Print(cmd, states, rows)
	}
	out.Add(cmd)
	return cmd
}

func recoveryCopies(p *metadata.RecoveryPlan) [][]string {
	rows := [][]string{{"COPY", "LOG END", "EPOCH", "LAST CHANGE", ""}}
	for _, c := range p.Copies {
		taken := ""
		if c.Path == p.TakenFrom {
			taken = "selected"
		}
		rows = append(rows, []string{c.Path, output.Offset(c.EndOffset), fmt.Sprint(c.LastEpoch),
			time.UnixMilli(c.LastChangeMs).Format(time.RFC3339), taken})
	}
	return rows
}

func recoveryBrokers(p *metadata.RecoveryPlan) [][]string {
	rows := [][]string{{"BROKER", "METADATA OFFSET", "STATE"}}
	for _, b := range p.Brokers {
		state := "responding"
		switch {
		case b.Stopped():
			state = b.Why
		case b.Why != "" && b.Fenced:
			state = "fenced before the controllers were lost: " + b.Why
		case b.Why != "":
			state = "not responding: " + b.Why
		}
		rows = append(rows, []string{fmt.Sprint(b.ID), output.Offset(b.Offset), state})
	}
	return rows
}

func recoveryRows(p *metadata.RecoveryPlan) [][]string {
	var controllers []string
	for _, c := range p.Controllers {
		controllers = append(controllers, fmt.Sprintf("%d@%s", c.ID, kafka.HostPort(c.Host, c.Port)))
	}
	rows := [][]string{
		{"CLUSTER", p.ClusterID},
		{"recovery", p.Recovery.String()},
		{"topics", fmt.Sprintf("%d with %d partitions", p.Topics, p.Partitions)},
		{"controllers", strings.Join(controllers, ",")},
		{"new log", fmt.Sprintf("from offset %d, epochs above %d", p.NewOffset, p.NewEpoch)},
	}
	if p.LastAnswerMs > 0 {
		rows = append(rows, []string{"unknown", "any changes that the controllers committed after " + time.UnixMilli(p.LastAnswerMs).Format(time.RFC3339Nano) +
			", when they last responded to a broker"})
	}
	if p.Moved > 0 {
		rows = append(rows, []string{"new leaders", fmt.Sprintf("%d partitions whose leader is lost get the replica with the longest log as leader", p.Moved)})
	}
	if p.Deferred > 0 {
		rows = append(rows, []string{"elections",
			fmt.Sprintf("%d partitions get the replica with the most complete log as leader once their remaining replicas are running", p.Deferred)})
	}
	for _, id := range p.Unverified {
		rows = append(rows, []string{"not verified", fmt.Sprintf("this plan assumes that broker %d still has its partitions, although the specified directories "+
			"hold none; if they are lost, add %d to --lost to see which partitions are affected", id, id)})
	}
	if len(p.Relocated) > 0 {
		rows = append(rows, []string{"relocated", someOf(p.Relocated) + ": reassigned or added after the copy was made; the brokers that have the logs " +
			"become the replicas"})
	}
	if len(p.Missing) > 0 {
		rows = append(rows, []string{"no log", someOf(p.Missing) + ": no log was found, so these partitions start empty at offset 0"})
	}
	if len(p.Stray) > 0 {
		rows = append(rows, []string{"stray", someOf(p.Stray) + ": the copy lacks their topics, so they become stray logs; " +
			"afterward, `kvorum topic adopt` recreates each topic"})
	}
	if p.WithoutSecrets {
		rows = append(rows, []string{"no secrets", "the backup has no users, delegation tokens or sensitive configs; they must be created again"})
	}
	if len(p.PausedMirrors) > 0 {
		rows = append(rows, []string{"paused mirrors", someOf(p.PausedMirrors) + ": the copy may lack a promotion; resume or fail over each mirror"})
	}
	if p.HeldTopics > 0 {
		rows = append(rows, []string{"retention hold", "retention and compaction of " + output.Count(p.HeldTopics, "topic") + " are suspended, because the copy " +
			"may have outdated configs; afterward, review `kvorum topic retention-hold list` and release them"})
	}
	if len(p.Doubtful) > 0 {
		rows = append(rows, []string{"in doubt", someOf(p.Doubtful) + ": an unresponsive broker may have accepted records that no other replica has"})
	}
	if len(p.Offline) > 0 {
		rows = append(rows, []string{"no leader", someOf(p.Offline) +
			": offline until you start the brokers that are not responding; only if their disks are lost, run `kvorum partitions elect --unclean --topics TOPIC`"})
	}
	for _, dir := range p.Written {
		rows = append(rows, []string{"written", dir})
	}
	return rows
}

// someOf lists partitions, or gives their number and a sample if there are many.
func someOf(names []string) string {
	const shown = 5
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%d partitions, such as %s", len(names), strings.Join(names[:shown], ", "))
}

// recoveryLost returns one row for each metadata item that is lost because a later copy is not used.
func recoveryLost(p *metadata.RecoveryPlan) [][]string {
	if len(p.Lost) == 0 {
		return nil
	}
	rows := [][]string{{"LOST", "BEFORE", "AFTER RECOVERY"}}
	text := func(value *string) string {
		if value == nil {
			return "-"
		}
		return *value
	}
	for _, d := range p.Lost {
		rows = append(rows, []string{d.Path, text(d.Before), text(d.After)})
	}
	return rows
}
