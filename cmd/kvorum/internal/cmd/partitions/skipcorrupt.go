package partitions

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/scrub"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/kafka"
	"kvorum/protocol/scrubbing"
)

type skipFlags struct {
	force, dryRun, yes bool
	out                output.Printer
}

// skipResult is the output of skip-corrupt.
type skipResult struct {
	Topic     string            `json:"topic"`
	Partition kafka.PartitionID `json:"partition"`
	Ranges    []scrubbing.Range `json:"ranges"`
	DryRun    bool              `json:"dry_run"`
}

func (r skipResult) rows() [][]string {
	rows := [][]string{{"PARTITION", "OFFSETS", "COUNT"}}
	for _, lost := range r.Ranges {
		rows = append(rows, []string{output.PartitionName(r.Topic, int32(r.Partition)), lost.Offsets(), output.Offset(lost.To - lost.From)})
	}
	return rows
}

func skipCorruptCommand(flags *connect.BrokerFlags) *cobra.Command {
	var f skipFlags
	cmd := &cobra.Command{
		Use: "skip-corrupt TOPIC-PARTITION", Short: "Skip corrupt records of which no intact copy exists", Args: cobra.ExactArgs(1),
		Long: "Give up the records of a partition that are corrupt on every replica, so that consumers and new\n" +
			"replicas can read past them. The command lists the offsets and asks for confirmation. The other\n" +
			"records keep their offsets, and the leader sets the corrupt bytes aside.\n\n" +
			"The command fails while a replica that may have an intact copy does not respond. Requires ALTER on\n" +
			"the cluster and DELETE on the topic. See docs/operate/corruption.md.",
		Example: "  kvorum partitions skip-corrupt orders-0 --dry-run\n  kvorum partitions skip-corrupt orders-0",
		RunE: func(cmd *cobra.Command, args []string) error {
			topic, partition, found := cli.CutLast(args[0], "-")
			id, err := strconv.ParseUint(partition, 10, 31)
			if !found || topic == "" || err != nil {
				return exit.UsageError(fmt.Sprintf("invalid argument %q: expected TOPIC-PARTITION", args[0]))
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				return f.run(ctx, cmd, c, topic, kafka.PartitionID(id))
			})
		},
	}
	cmd.Flags().BoolVar(&f.force, "force", false, "skip even if a replica does not respond, or if the outcome of a transaction is unknown")
	cli.AddDryRun(cmd, &f.dryRun)
	cli.AddYes(cmd, &f.yes)
	f.out.Add(cmd)
	return cmd
}

func (f *skipFlags) run(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, topic string, partition kafka.PartitionID) error {
	q := scrubbing.Skip{Partition: partition, Range: scrubbing.Range{To: math.MaxInt64}, ValidateOnly: true, Force: f.force}
	planned, err := scrub.Skip(ctx, c, topic, q)
	if err != nil {
		return err
	}
	result := skipResult{Topic: topic, Partition: partition, Ranges: planned, DryRun: f.dryRun}
	if f.dryRun {
		output.Fprintln(cmd.ErrOrStderr(), "Dry run: these offsets would be skipped.")
		return f.out.Print(cmd, result, result.rows())
	}
	if !f.yes {
		if err := errors.Join(output.WriteTable(cmd.ErrOrStderr(), result.rows()), cli.Confirm(cmd, "Permanently skip the records at these offsets?")); err != nil {
			return err
		}
	}
	result.Ranges, q.ValidateOnly = nil, false
	var failures []error
	for _, q.Range = range planned { // Corruption that was found after the confirmation is not skipped.
		skipped, err := scrub.Skip(ctx, c, topic, q)
		result.Ranges, failures = append(result.Ranges, skipped...), append(failures, err)
	}
	if len(result.Ranges) > 0 {
		output.Fprintln(cmd.ErrOrStderr(), "Skipped these offsets.")
		failures = append(failures, f.out.Print(cmd, result, result.rows()))
	}
	return errors.Join(failures...)
}
