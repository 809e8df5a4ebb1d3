package topic

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/failure"
	"kvorum/admin/offsets"
	"kvorum/admin/records"
	"kvorum/admin/topics"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/unixtime"
)

func trimCommand(flags *connect.BrokerFlags) *cobra.Command {
	var before string
	var partitions []int32
	var dryRun bool
	var out output.Printer
	cmd := &cobra.Command{
		Use: "trim TOPIC --offset OFFSET", Short: "Delete a topic's records before an offset", Args: cobra.ExactArgs(1),
		Long: "Delete a topic's records before OFFSET, using the DeleteRecords API. This cannot be undone. OFFSET\n" +
			"is an absolute offset N, end, -N to keep the last N records, or @TIMESTAMP.\n\n" +
			"Disk space is freed when an entire segment lies before the offset.",
		Example: "  kvorum topic trim orders --offset 1000 --partitions 0 --dry-run\n" +
			"  kvorum topic trim orders --offset @2026-01-31\n" +
			"  kvorum topic trim orders --offset @-7d -o json\n" +
			"  kvorum topic trim orders --offset end",
		RunE: func(cmd *cobra.Command, names []string) error {
			at, err := offsets.ParsePosition(before, time.Now())
			if err != nil {
				return exit.UsageError("--offset: " + err.Error())
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				plan, err := records.PlanTrim(ctx, c, names[0], partitions, at)
				if err == nil {
					err = checkNotTimestamp(before, plan)
				}
				if err == nil && (dryRun || cli.Prompts(cmd)) {
					err = checkTrimmable(ctx, c, names[0])
				}
				if err != nil {
					return err
				}
				if err := cli.ConfirmPlan(ctx, cmd, c, trimTable(plan, "TO DELETE"), "Permanently delete these records of topic "+names[0]); err != nil {
					return err
				}
				removed := "DELETED"
				failed := failure.Failures{}
				if dryRun {
					removed = "WOULD DELETE"
				} else if err = records.Trim(ctx, c, plan); err != nil && !errors.As(err, &failed) {
					return err
				}
				plan = slices.DeleteFunc(plan, func(t records.Trimmed) bool { return failed[output.PartitionName(t.Topic, t.Partition)] != nil })
				return errors.Join(out.Print(cmd, plan, trimTable(plan, removed)), err)
			})
		},
	}
	cmd.Flags().StringVar(&before, "offset", "", "first offset to keep: N, end, -N or @TIMESTAMP")
	cmd.Flags().Int32SliceVarP(&partitions, "partitions", "p", nil, "comma-separated partitions (default: all)")
	cli.Must(cmd.MarkFlagRequired("offset"))
	cli.AddDryRun(cmd, &dryRun)
	out.Add(cmd)
	cli.AddYes(cmd, nil)
	return cmd
}

// checkNotTimestamp rejects a timestamp whose @ was forgotten. As an offset it is beyond the end, so it would delete all records. A round number or
// the largest 32-bit integer is more likely to mean exactly that.
func checkNotTimestamp(offset string, plan []records.Trimmed) error {
	n, err := strconv.ParseInt(offset, 10, 64)
	if err != nil || len(strings.TrimRight(offset, "0")) == 1 || n == math.MaxInt32 ||
		slices.ContainsFunc(plan, func(t records.Trimmed) bool { return n <= t.End }) {
		return nil
	}
	for unit := time.Second; unit > 0; unit /= 1000 {
		if unixtime.IsPresentDay(n, unit) {
			return exit.UsageError(fmt.Sprintf("--offset %d is beyond the end and appears to be a timestamp: use @%d for that time, or end to delete all records",
				n, (time.Duration(n) * unit).Milliseconds()))
		}
	}
	return nil
}

// checkTrimmable returns an error if the brokers would reject trimming a topic. DeleteRecords has no validate-only mode.
func checkTrimmable(ctx context.Context, c *admin.Cluster, name string) error {
	all, _ := topics.Configs(ctx, c, name) // A principal may be allowed to trim a topic but not to describe its configs.
	for _, f := range all {
		if f.Key == "cleanup.policy" && strings.TrimSpace(f.Value) == "compact" {
			return fmt.Errorf("topic %s cannot be trimmed, because its cleanup.policy does not include delete: produce tombstones instead", name)
		}
	}
	return nil
}

func trimTable(plan []records.Trimmed, removed string) [][]string {
	rows := [][]string{{"TOPIC", "PARTITION", "START", "NEW START", "END", removed}}
	for _, t := range plan {
		rows = append(rows, []string{t.Topic, strconv.Itoa(int(t.Partition)), output.Decimal(t.Start), output.Decimal(t.NewStart),
			output.Decimal(t.End), output.Decimal(t.NewStart - t.Start)})
	}
	return rows
}
