package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/internal/textfile"
)

func partitionsCommand() *cobra.Command {
	var flags brokerFlags
	cmd := &cobra.Command{Use: "partitions", Short: "Move replicas between brokers and elect leaders", Args: cobra.NoArgs, RunE: needSubcommand}
	flags.add(cmd)
	cmd.AddCommand(partitionsMove(&flags), partitionsBalance(&flags), partitionsStatus(&flags),
		partitionsWait(&flags), partitionsThrottle(&flags), partitionsCancel(&flags), partitionsElect(&flags), partitionsSetAside(&flags))
	return cmd
}

func partitionsMove(flags *brokerFlags) *cobra.Command {
	var f moveFlags
	var file string
	cmd := &cobra.Command{
		Use: "move [TOPIC-PARTITION=BROKER,BROKER,...]...", Short: "Move partitions to other brokers",
		Long: "Move gives each partition the replicas that are named, the first one being the preferred\n" +
			"leader, and waits until they are in sync. Instead it takes a plan file of\n" +
			"kafka-reassign-partitions (--file). The partitions are written and read meanwhile. If the\n" +
			"command is interrupted the move goes on; the same command waits for it again.",
		Example: "  kvorum partitions move orders-0=2,3 --dry-run\n" +
			"  kvorum partitions move orders-0=2,3 orders-1=3,1 --throttle 50MB\n" +
			"  kvorum partitions move --file plan.json --no-wait",
		RunE: func(cmd *cobra.Command, args []string) error {
			wanted, err := wantedReplicas(args, file)
			if err != nil {
				return err
			}
			return flags.cluster(cmd, func(ctx context.Context, c *admin.Cluster) error { return f.move(ctx, cmd, c, wanted) })
		},
	}
	cmd.Flags().StringVar(&file, "file", "", "plan file: {\"version\":1,\"partitions\":[{\"topic\":...,\"partition\":...,\"replicas\":[...]}]}")
	f.add(cmd)
	return cmd
}

func partitionsBalance(flags *brokerFlags) *cobra.Command {
	var f moveFlags
	var o admin.Balance
	var by string
	cmd := &cobra.Command{
		Use: "balance", Short: "Spread replicas and preferred leaders evenly over brokers", Args: cobra.NoArgs,
		Long: "Balance moves replicas from the brokers that have most to those that have fewest, until none\n" +
			"has two more than another, and likewise for preferred leaders. With --by bytes it evens out\n" +
			"what they have on their disks, to about a twentieth. A partition is spread over more racks\n" +
			"where it can be, never over fewer. --without empties brokers, --replicas gives the partitions\n" +
			"of topics more replicas or fewer. Look at the plan first (--dry-run).",
		Example: "  kvorum partitions balance --dry-run\n" +
			"  kvorum partitions balance --by bytes --topics orders,payments --throttle 50MB\n" +
			"  kvorum partitions balance --without 4 --write-plan plan.json\n" +
			"  kvorum partitions balance --topics orders --replicas 3",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if by != byReplicas && by != byBytes {
				return usageError(fmt.Sprintf("--by %q is neither %s nor %s", by, byReplicas, byBytes))
			}
			if cmd.Flags().Changed("replicas") && (o.Replicas < 1 || len(o.Topics) == 0) {
				return usageError("--replicas wants a number above 0, and the topics that it is for (--topics)")
			}
			o.Bytes = by == byBytes
			return flags.cluster(cmd, func(ctx context.Context, c *admin.Cluster) error { return f.balance(ctx, cmd, c, o) })
		},
	}
	cmd.Flags().StringVar(&by, "by", byReplicas, "what to even out: replicas or bytes")
	cmd.Flags().StringSliceVar(&o.Topics, "topics", nil, "topics, separated by commas (default: all)")
	cmd.Flags().Int32SliceVar(&o.Onto, "onto", nil, "ids of the brokers that are to have all replicas, separated by commas (default: all brokers)")
	cmd.Flags().Int32SliceVar(&o.Without, "without", nil, "ids of the brokers to empty, separated by commas")
	cmd.Flags().IntVar(&o.Replicas, "replicas", 0, "number of replicas for each partition of --topics (default: as many as it has)")
	f.add(cmd)
	return cmd
}

// balance plans, shows what brokers have before and after, and moves.
func (f *moveFlags) balance(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, o admin.Balance) error {
	plan, err := c.PlanBalance(ctx, o)
	if err != nil {
		return balanceHint(err)
	}
	if f.out.table() && !slices.Equal(plan.Before, plan.After) {
		if err := showLoads(cmd, plan); err != nil {
			return err
		}
	}
	return f.move(ctx, cmd, c, plan.Wanted)
}

// balanceHint adds to an error the flags that help.
func balanceHint(err error) error {
	var missing *admin.MissingBrokersError
	var few *admin.TooFewBrokersError
	switch {
	case errors.As(err, &missing):
		return fmt.Errorf("%w (--without %s)", err, ids(missing.Brokers))
	case errors.As(err, &few):
		return fmt.Errorf("%w (--topics %s --replicas %d)", err, few.Topic, few.Brokers)
	}
	return err
}

// The words of --by.
const (
	byReplicas = "replicas"
	byBytes    = "bytes"
)

// showLoads prints what brokers have before and after balancing, and an empty line.
func showLoads(cmd *cobra.Command, plan *admin.BalancePlan) error {
	rows := [][]string{{"BROKER", "REPLICAS", "FIRST REPLICA OF", "BYTES"}}
	change := func(before, after string) string {
		if before == after {
			return after
		}
		return before + " -> " + after
	}
	for i, b := range plan.Before {
		a := plan.After[i]
		rows = append(rows, []string{strconv.Itoa(int(b.Broker)), change(strconv.Itoa(b.Replicas), strconv.Itoa(a.Replicas)),
			change(strconv.Itoa(b.First), strconv.Itoa(a.First)), change(bytesText(b.Bytes), bytesText(a.Bytes))})
	}
	if err := writeTable(cmd.OutOrStdout(), rows); err != nil {
		return err
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout())
	return err
}

// wantedReplicas reads TOPIC-PARTITION=BROKERS words or a plan file.
func wantedReplicas(args []string, file string) (map[string]map[int32][]int32, error) {
	if (file == "") == (len(args) == 0) {
		return nil, usageError("name the partitions as TOPIC-PARTITION=BROKER,BROKER,..., or a plan with --file, and not both")
	}
	if file != "" {
		text, err := textfile.Read(file)
		if err != nil {
			return nil, err
		}
		return admin.ParsePlan([]byte(text))
	}
	var plan admin.PlanFile
	plan.Version = 1
	for _, arg := range args {
		name, list, ok := strings.Cut(arg, "=")
		topic, partition, okName := cutLast(name, "-")
		id, err := strconv.ParseInt(partition, 10, 32)
		if !ok || !okName || err != nil {
			return nil, usageError(fmt.Sprintf("%q is not TOPIC-PARTITION=BROKER,BROKER,...", arg))
		}
		p := admin.PlanPartition{Topic: topic, Partition: int32(id)}
		for text := range strings.SplitSeq(list, ",") {
			b, err := strconv.ParseInt(text, 10, 32)
			if err != nil {
				return nil, usageError(fmt.Sprintf("%q: %q is no broker's id", arg, text))
			}
			p.Replicas = append(p.Replicas, int32(b))
		}
		plan.Partitions = append(plan.Partitions, p)
	}
	text, err := json.Marshal(plan)
	if err != nil {
		return nil, err
	}
	return admin.ParsePlan(text)
}

func cutLast(s, sep string) (before, after string, ok bool) {
	i := strings.LastIndex(s, sep)
	if i < 0 {
		return s, "", false
	}
	return s[:i], s[i+len(sep):], true
}
