// Package partitions implements `kvorum partitions`, which lists and reassigns partitions, elects leaders and manages set-aside records.
package partitions

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/reassign"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/textfile"
)

// Command returns the `kvorum partitions` command.
func Command() *cobra.Command {
	var flags connect.BrokerFlags
	cmd := &cobra.Command{
		Use: "partitions", Short: "List and reassign partitions, balance brokers and elect leaders", Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
	}
	flags.Add(cmd)
	cmd.AddCommand(listCommand(&flags), moveCommand(&flags), balanceCommand(&flags), statusCommand(&flags),
		waitCommand(&flags), throttleCommand(&flags), cancelCommand(&flags), electCommand(&flags), setAsideCommand(&flags), straysCommand(&flags),
		skipCorruptCommand(&flags))
	return cmd
}

func moveCommand(flags *connect.BrokerFlags) *cobra.Command {
	var f moveFlags
	var file string
	cmd := &cobra.Command{
		Use: "move [TOPIC-PARTITION=BROKER,BROKER,...]...", Short: "Reassign partitions to other brokers",
		Long: "Reassign partitions to the given replicas and wait until the new replicas are in sync. The first\n" +
			"broker in each list is the preferred leader. Instead of arguments, you can pass a\n" +
			"kafka-reassign-partitions plan with --file.\n\n" +
			"The partitions remain available to producers and consumers. If the command is interrupted, the\n" +
			"reassignment continues. Run the same command again to resume waiting.",
		Example: "  kvorum partitions move orders-0=2,3 --dry-run\n" +
			"  kvorum partitions move orders-0=2,3 orders-1=3,1 --throttle 50MB\n" +
			"  kvorum partitions move --file plan.json --no-wait",
		RunE: func(cmd *cobra.Command, args []string) error {
			wanted, err := wantedReplicas(args, file)
			if err != nil {
				return err
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error { return f.move(ctx, cmd, c, wanted) })
		},
	}
	cmd.Flags().StringVar(&file, "file", "", "reassignment plan file: {\"version\":1,\"partitions\":[{\"topic\":...,\"partition\":...,\"replicas\":[...]}]}")
	f.add(cmd)
	return cmd
}

func balanceCommand(flags *connect.BrokerFlags) *cobra.Command {
	var f moveFlags
	var o reassign.Balance
	var by string
	cmd := &cobra.Command{
		Use: "balance", Short: "Balance replicas and leaders, drain a broker, or change the replication factor", Args: cobra.NoArgs,
		Long: "Reassign partitions so that the brokers' replica counts differ by at most one, and likewise their\n" +
			"preferred leader counts. With --by bytes, balance disk usage instead, to within about 5%. A\n" +
			"partition is spread over more racks if possible, and over fewer only if a whole rack is drained.\n" +
			"The command warns if the plan would fill a disk beyond 90%. The topic configs\n" +
			"kvorum.balancer.exclude and kvorum.balancer.leader.racks apply.\n\n" +
			"With --by goals, plan as the controller's balancer does, on any Kafka cluster: respect disk\n" +
			"space, relieve disks that are more than 80% full, and tolerate counts within 10% of even. Network\n" +
			"traffic is ignored.\n\n" +
			"Use --without to drain brokers before you decommission them, and --replicas to change the\n" +
			"replication factor of topics. Review the plan with --dry-run first.",
		Example: "  kvorum partitions balance --dry-run\n" +
			"  kvorum partitions balance --by bytes --topics orders,payments --throttle 50MB\n" +
			"  kvorum partitions balance --without 4 --write-plan plan.json\n" +
			"  kvorum partitions balance --topics orders --replicas 3",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if by != byReplicas && by != byBytes && by != byGoals {
				return exit.UsageError(fmt.Sprintf("invalid --by %q: must be %s, %s or %s", by, byReplicas, byBytes, byGoals))
			}
			if cmd.Flags().Changed("replicas") && (o.Replicas < 1 || len(o.Topics) == 0) {
				return exit.UsageError("--replicas must be at least 1, and requires --topics")
			}
			o.Bytes, o.AllGoals = by == byBytes, by == byGoals
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error { return f.balance(ctx, cmd, c, o) })
		},
	}
	cmd.Flags().StringVar(&by, "by", byReplicas, "what to balance: replicas, bytes or goals")
	cmd.Flags().StringSliceVar(&o.Topics, "topics", nil, "comma-separated topics (default: all)")
	cmd.Flags().Int32SliceVar(&o.Onto, "onto", nil, "comma-separated IDs of the brokers to place the replicas on (default: all brokers)")
	cmd.Flags().Int32SliceVar(&o.Without, "without", nil, "comma-separated IDs of the brokers to drain")
	cmd.Flags().IntVar(&o.Replicas, "replicas", 0, "new replication factor for --topics, also --replication-factor (default: unchanged)")
	f.add(cmd)
	return cmd
}

// balance creates a plan, prints each broker's load before and after, and executes the plan.
func (f *moveFlags) balance(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, o reassign.Balance) error {
	plan, err := reassign.PlanBalance(ctx, c, o)
	if err != nil {
		return balanceHint(err)
	}
	if f.out.IsTable() && !slices.Equal(plan.Before, plan.After) {
		if err := showLoads(cmd, plan); err != nil {
			return err
		}
	}
	for _, warning := range plan.Warnings {
		output.Fprintln(cmd.ErrOrStderr(), "warning:", warning)
	}
	return f.move(ctx, cmd, c, plan.Wanted)
}

// balanceHint adds the flags that would resolve an error to its message.
func balanceHint(err error) error {
	var missing *reassign.MissingBrokersError
	var few *reassign.TooFewBrokersError
	switch {
	case errors.As(err, &missing):
		return fmt.Errorf("%w (--without %s)", err, output.IDs(missing.Brokers))
	case errors.As(err, &few):
		return fmt.Errorf("%w (--topics %s --replicas %d)", err, few.Topic, few.Brokers)
	}
	return err
}

// Values of --by.
const (
	byReplicas = "replicas"
	byBytes    = "bytes"
	byGoals    = "goals"
)

// showLoads prints each broker's load before and after balancing, followed by a blank line.
func showLoads(cmd *cobra.Command, plan *reassign.BalancePlan) error {
	rows := [][]string{{"BROKER", "REPLICAS", "PREFERRED LEADERS", "SIZE"}}
	change := func(before, after string) string {
		if before == after {
			return after
		}
		return before + " -> " + after
	}
	for i, b := range plan.Before {
		a := plan.After[i]
		rows = append(rows, []string{strconv.Itoa(int(b.Broker)), change(strconv.Itoa(b.Replicas), strconv.Itoa(a.Replicas)),
			change(strconv.Itoa(b.First), strconv.Itoa(a.First)), change(output.Bytes(b.Bytes), output.Bytes(a.Bytes))})
	}
	if err := output.WriteTable(cmd.OutOrStdout(), rows); err != nil {
		return err
	}
	_, err := output.Fprintln(cmd.OutOrStdout())
	return err
}

// wantedReplicas parses TOPIC-PARTITION=BROKERS arguments or a plan file.
func wantedReplicas(args []string, file string) (map[string]map[int32][]int32, error) {
	if (file == "") == (len(args) == 0) {
		return nil, exit.UsageError("specify either TOPIC-PARTITION=BROKER,BROKER,... arguments or a plan with --file, but not both")
	}
	if file != "" {
		text, err := textfile.Read(file)
		if err != nil {
			return nil, err
		}
		plan, err := reassign.ParsePlan([]byte(text))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		return plan, nil
	}
	plan := map[string]map[int32][]int32{}
	for _, arg := range args {
		name, list, ok := strings.Cut(arg, "=")
		topic, partition, okName := cli.CutLast(name, "-")
		id, err := strconv.ParseInt(partition, 10, 32)
		if !ok || !okName || topic == "" || err != nil {
			return nil, exit.UsageError(fmt.Sprintf("invalid argument %q: expected TOPIC-PARTITION=BROKER,BROKER,...", arg))
		}
		if plan[topic] == nil {
			plan[topic] = map[int32][]int32{}
		}
		if plan[topic][int32(id)] != nil {
			return nil, exit.UsageError(fmt.Sprintf("the plan lists %s twice", name))
		}
		for text := range strings.SplitSeq(list, ",") {
			b, err := strconv.ParseInt(text, 10, 32)
			if err != nil {
				return nil, exit.UsageError(fmt.Sprintf("invalid argument %q: %q is not a broker ID", arg, text))
			}
			plan[topic][int32(id)] = append(plan[topic][int32(id)], int32(b))
		}
	}
	return plan, nil
}
