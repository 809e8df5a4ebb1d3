package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/internal/kafka"
)

func quorumRecover() *cobra.Command {
	var from brokerFlags
	cmd := &cobra.Command{
		Use: "recover", Short: "Begin a new quorum with what brokers know, when most controllers are lost for good",
		Args: cobra.NoArgs, RunE: needSubcommand,
	}
	from.addFor(cmd, 5*time.Second)
	cmd.AddCommand(quorumRecovery(&from, false), quorumRecovery(&from, true), quorumRecoverShow(&from), quorumRecoverAbort(&from))
	return cmd
}

// quorumRecovery is `quorum recover plan`, or `quorum recover execute`.
func quorumRecovery(from *brokerFlags, execute bool) *cobra.Command {
	var r admin.Recovery
	var lost []int32
	var out output
	cmd := &cobra.Command{
		Use: "plan [COPY...]", Short: "Show what a new quorum would begin with, and who may know more",
		Long: "Plan has the broker that knows most give its copy of the cluster's metadata, and asks all brokers\n" +
			"whether they know more. It changes nothing. Copies can be named, too, and have to be where no broker of\n" +
			"kvorum's answers. Then --brokers is left out. A copy is\n\n" +
			"  - the log directory of a controller that is left, and stopped; it can go on with its directory\n" +
			"  - the log directory of a broker that is stopped, or of one of Apache's, which may run\n" +
			"  - a file __cluster_metadata-0/*.checkpoint, under its own name\n" +
			"  - a directory written by `kvorum quorum backup`\n\n" +
			"Also name the log directory of every stopped node that has lost its metadata log but still has its\n" +
			"partitions. The node keeps them, and the new quorum elects the replicas with the most complete logs.",
		Example: "  kvorum quorum recover plan --brokers host1:9092,host2:9092\n" +
			"  kvorum quorum recover plan --cluster-id ID /var/lib/kafka/logs\n" +
			"  kvorum quorum recover plan backup node-1/data node-2/data node-3/data",
	}
	if execute {
		cmd.Use, cmd.Short = "execute [COPY...] --to DIR", "Write what the controllers of a new quorum begin with"
		cmd.Long = "Execute does what plan says. First the brokers promise to follow neither the old controllers nor\n" +
			"another recovery. Then it writes a directory for each controller, DIR/1, DIR/2 and so on. Copy DIR to\n" +
			"the controllers' machines, and format each of them with `kvorum storage format --import`, which takes all\n" +
			"of these directories. Brokers go on without a restart. After a failure run it again with the same DIR."
		cmd.Example = "  kvorum quorum recover execute --brokers host1:9092 --to /tmp/new\n" +
			"  kvorum storage format -c server.properties --import /tmp/new/1 --import /tmp/new/2 --import /tmp/new/3"
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		access, err := from.access(cmd)
		if err != nil {
			return err
		}
		r.Copies, r.Lost, r.FromBrokers = args, nil, len(args) == 0 || from.brokers != ""
		for _, id := range lost {
			r.Lost = append(r.Lost, kafka.BrokerID(id))
		}
		do := r.Plan
		if execute {
			do = r.Run
		}
		plan, err := do(cmd.Context(), access)
		if err != nil {
			return err
		}
		if err := out.tables(cmd, plan, recoveryCopies(plan), recoveryBrokers(plan), recoveryLost(plan), recoveryRows(plan)); err != nil {
			return err
		}
		return plan.Refusal()
	}
	flags := cmd.Flags()
	flags.StringVarP(&r.ClusterID, "cluster-id", "t", "", "id of the cluster, where no broker and no copy says it")
	flags.StringVarP(&r.Controllers, "initial-controllers", "I", "",
		"controllers of the new quorum, as ID@HOST:PORT:DIRECTORY-ID,... (default: the old ids and addresses)")
	flags.StringVar(&r.Take, "take", "", "take this copy though others know more; the plan says what is lost")
	flags.Int32SliceVar(&lost, "lost", nil, "ids of brokers that do not answer and are not waited for, separated by commas")
	out.add(cmd)
	if execute {
		flags.StringVar(&r.To, "to", "", "directory to write; it must be new or empty, or that of a recovery that was interrupted")
		must(cmd.MarkFlagRequired("to"))
	}
	return cmd
}

func quorumRecoverShow(from *brokerFlags) *cobra.Command {
	return recoveryStates(from, &cobra.Command{
		Use: "show", Short: "Show what each broker knows, and in which recovery it takes part", Args: cobra.NoArgs,
		Example: "  kvorum quorum recover show --brokers host1:9092",
	}, func(ctx context.Context, access admin.Access, _ []string) ([]admin.RecoveryState, error) {
		return access.RecoveryStates(ctx)
	})
}

func quorumRecoverAbort(from *brokerFlags) *cobra.Command {
	return recoveryStates(from, &cobra.Command{
		Use: "abort DIR|ID", Short: "Give up a recovery", Args: cobra.ExactArgs(1),
		Long: "Abort lets the brokers take part in another recovery, or follow the old controllers again, if those are\n" +
			"back. Controllers that the recovery has made are never followed. It takes the directory that execute was\n" +
			"given, or the recovery's id, which show tells.",
		Example: "  kvorum quorum recover abort /tmp/new --brokers host1:9092",
	}, func(ctx context.Context, access admin.Access, args []string) ([]admin.RecoveryState, error) {
		id, err := kafka.ParseUUID(args[0])
		if err != nil {
			if id, err = admin.BegunRecovery(args[0]); err != nil {
				return nil, err
			}
		}
		return access.GiveUpRecovery(ctx, id)
	})
}

// recoveryStates completes a command that asks every broker.
func recoveryStates(from *brokerFlags, cmd *cobra.Command,
	ask func(context.Context, admin.Access, []string) ([]admin.RecoveryState, error)) *cobra.Command {
	var out output
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		access, err := from.access(cmd)
		if err != nil {
			return err
		}
		states, err := ask(cmd.Context(), access, args)
		if err != nil {
			return err
		}
		rows := [][]string{{"BROKER", "ADDRESS", "LOG END", "EPOCH", "LAST CONTROLLER", "RECOVERY"}}
		for _, s := range states {
			row := []string{fmt.Sprint(s.ID), s.Address, offsetText(s.EndOffset), fmt.Sprint(s.LastEpoch),
				(time.Duration(s.SilentMs) * time.Millisecond).String() + " ago", "-"}
			if !s.Recovery.IsZero() {
				row[5] = s.Recovery.String()
			}
			if s.Error != "" {
				row = []string{fmt.Sprint(s.ID), s.Address, "-", "-", "-", s.Error}
			}
			rows = append(rows, row)
		}
		return out.print(cmd, states, rows)
	}
	out.add(cmd)
	return cmd
}

func recoveryCopies(p *admin.RecoveryPlan) [][]string {
	rows := [][]string{{"COPY", "LOG END", "EPOCH", "LAST CHANGE", ""}}
	for _, c := range p.Copies {
		taken := ""
		if c.Path == p.TakenFrom {
			taken = "taken"
		}
		rows = append(rows, []string{c.Path, offsetText(c.EndOffset), fmt.Sprint(c.LastEpoch),
			time.UnixMilli(c.LastChangeMs).Format(time.RFC3339), taken})
	}
	return rows
}

func recoveryBrokers(p *admin.RecoveryPlan) [][]string {
	rows := [][]string{{"BROKER", "KNOWS UP TO", "STATE"}}
	for _, b := range p.Brokers {
		state := "answers"
		switch {
		case b.Stopped():
			state = b.Why
		case b.Why != "" && b.Fenced:
			state = "was gone before the controllers: " + b.Why
		case b.Why != "":
			state = "does not answer: " + b.Why
		}
		rows = append(rows, []string{fmt.Sprint(b.ID), offsetText(b.Offset), state})
	}
	return rows
}

func recoveryRows(p *admin.RecoveryPlan) [][]string {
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
		rows = append(rows, []string{"not known", "what the controllers have decided after " + time.UnixMilli(p.LastAnswerMs).Format(time.RFC3339Nano) +
			", when they answered a broker last"})
	}
	if p.Moved > 0 {
		rows = append(rows, []string{"new leaders", fmt.Sprintf("%d partitions, whose leaders are lost, are led by the longest log", p.Moved)})
	}
	if p.Deferred > 0 {
		rows = append(rows, []string{"elections",
			fmt.Sprintf("%d partitions get the leader with the most complete log once their remaining replicas run", p.Deferred)})
	}
	for _, id := range p.Unverified {
		rows = append(rows, []string{"not verified", fmt.Sprintf("this plan assumes that broker %d still has its partitions, although the named "+
			"directories hold none; if they are lost, add %d to --lost to see which partitions are affected", id, id)})
	}
	if len(p.Stray) > 0 {
		rows = append(rows, []string{"stray", someOf(p.Stray) + ": the copy does not assign them to the broker, which renames their directories to *-stray"})
	}
	if p.WithoutSecrets {
		rows = append(rows, []string{"no secrets", "the backup has no users, delegation tokens or sensitive configs; they must be created again"})
	}
	if len(p.Doubtful) > 0 {
		rows = append(rows, []string{"in doubt", someOf(p.Doubtful) + ": a broker that does not answer may have taken records alone"})
	}
	if len(p.Offline) > 0 {
		rows = append(rows, []string{"no leader", someOf(p.Offline) +
			": they wait for the lost replicas, or for `kvorum partitions elect --unclean --topics TOPIC`"})
	}
	for _, dir := range p.Written {
		rows = append(rows, []string{"written", dir})
	}
	return rows
}

// someOf names partitions, and counts them where they are many.
func someOf(names []string) string {
	const shown = 5
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%d partitions, such as %s", len(names), strings.Join(names[:shown], ", "))
}

// recoveryLost has a row for each thing that is lost with what is not taken.
func recoveryLost(p *admin.RecoveryPlan) [][]string {
	if len(p.Lost) == 0 {
		return nil
	}
	rows := [][]string{{"LOST", "IT WAS", "IT WILL BE"}}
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
