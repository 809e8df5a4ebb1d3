package partitions

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/cluster"
	"kvorum/admin/topics"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/cmd/kvorum/internal/patterns"
)

// listFlags holds the flags of `kvorum partitions list`.
type listFlags struct {
	topics                             []string
	brokers                            []int32
	underReplicated, offline, internal bool
	out                                output.Printer
}

// listedPartition is a row of `kvorum partitions list`.
type listedPartition struct {
	Topic string `json:"topic"`
	topics.Partition
	State string `json:"state"`
}

// The states of a partition.
const (
	stateOnline          = "online"
	stateUnderReplicated = "under-replicated"
	stateOffline         = "offline"
)

func listCommand(flags *connect.BrokerFlags) *cobra.Command {
	var f listFlags
	cmd := &cobra.Command{
		Use: "list [TOPIC]...", Short: "List partitions with their leader, replicas and ISR",
		Long: "List the partitions of all topics, or of the given topics. A topic can be a pattern such as\n" +
			"'orders-*'.\n\n" +
			"A partition is offline if it has no leader, and under-replicated if a replica is not in the ISR,\n" +
			"including a replica that a reassignment is adding. --under-replicated also lists offline partitions.\n" +
			"--broker, --under-replicated and --offline include internal topics. Topics that the principal may not\n" +
			"describe are omitted.",
		Example: "  kvorum partitions list orders\n  kvorum partitions list --under-replicated\n  kvorum partitions list --broker 3 -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			f.topics = slices.Concat(args, f.topics)
			names, err := topics.ParseNames(f.topics, false)
			if err != nil {
				return exit.UsageError(err.Error())
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				return f.run(ctx, cmd, c, names)
			})
		},
	}
	cmd.Flags().StringSliceVar(&f.topics, "topics", nil, "comma-separated topics, in addition to the arguments")
	cmd.Flags().Int32SliceVar(&f.brokers, "broker", nil, "only partitions with a replica on one of these comma-separated brokers")
	cmd.Flags().BoolVar(&f.underReplicated, "under-replicated", false, "only partitions with a replica that is not in sync")
	cmd.Flags().BoolVar(&f.offline, "offline", false, "only partitions without a leader")
	cmd.Flags().BoolVarP(&f.internal, "internal", "i", false, "include internal topics")
	f.out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func (f *listFlags) run(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, names topics.Names) error {
	internal := f.internal || f.underReplicated || f.offline || len(f.brokers) > 0
	topics, err := topics.List(ctx, c, internal || len(names) > 0)
	if err != nil {
		return err
	}
	var missing error
	if len(names) > 0 {
		patterns.Input{Name: "pattern", Syntax: patterns.Glob, Among: patterns.OfTopics(topics, internal), Detail: patterns.SyntaxOnly}.Report(cmd, f.topics...)
		if topics, missing = names.Select(topics, internal); len(topics) == 0 {
			return missing
		}
	}
	listed := f.filter(topics)
	if len(listed) == 0 {
		if err := f.checkBrokers(ctx, c); err != nil {
			return err
		}
	}
	rows := [][]string{{"TOPIC", "PARTITION", "LEADER", "REPLICAS", "ISR", "STATE"}}
	for _, p := range listed {
		rows = append(rows, []string{p.Topic, strconv.Itoa(int(p.ID)), output.NumberOrDash(int64(p.Leader)), output.IDs(p.Replicas), output.IDs(p.ISR), p.State})
	}
	return errors.Join(f.out.PrintOr(cmd, "no matching partitions found", listed, rows), missing)
}

// filter returns the partitions that pass the broker and state filters.
func (f *listFlags) filter(topics []topics.Topic) []listedPartition {
	listed := []listedPartition{}
	for _, topic := range topics {
		for _, p := range topic.Partitions {
			state := stateOf(&p)
			onBroker := len(f.brokers) == 0 || slices.ContainsFunc(f.brokers, func(id int32) bool { return slices.Contains(p.Replicas, id) })
			inState := state == stateOffline || f.underReplicated && state == stateUnderReplicated || !f.underReplicated && !f.offline
			if onBroker && inState {
				listed = append(listed, listedPartition{topic.Name, p, state})
			}
		}
	}
	return listed
}

func stateOf(p *topics.Partition) string {
	switch {
	case p.Leader < 0:
		return stateOffline
	case len(p.ISR) < len(p.Replicas):
		return stateUnderReplicated
	}
	return stateOnline
}

// checkBrokers keeps a mistyped broker ID from looking like a broker that has been drained.
func (f *listFlags) checkBrokers(ctx context.Context, c *admin.Cluster) error {
	if len(f.brokers) == 0 {
		return nil
	}
	brokers, err := cluster.Brokers(ctx, c)
	if err != nil {
		return err
	}
	for _, id := range f.brokers {
		if !slices.ContainsFunc(brokers, func(b cluster.BrokerInfo) bool { return b.ID == id }) {
			return fmt.Errorf("broker %d not found: list the brokers with `kvorum cluster brokers`", id)
		}
	}
	return nil
}
