package group

import (
	"context"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/groups"
	"kvorum/admin/offsets"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

// seekFlags holds the flags of `kvorum group seek`, which have the same names as in rpk.
type seekFlags struct {
	to, toGroup, toFile string
	topics              []string
	dryRun              bool
	out                 output.Printer
}

func seekCommand(flags *connect.BrokerFlags) *cobra.Command {
	var f seekFlags
	cmd := &cobra.Command{
		Use: "seek GROUP", Short: "Reset a group's committed offsets", Args: cobra.ExactArgs(1),
		Long: "Reset the committed offsets of a group. The group must have no members.\n\n" +
			"Use --to for the start or end of the log, an absolute offset (N), a relative offset (+N, -N), or a\n" +
			"time (@2026-01-31T12:00, @-1d, or Unix milliseconds). Use --to-group to copy the offsets of another\n" +
			"group, or --to-file to read them from a CSV file of TOPIC,PARTITION,OFFSET.\n\n" +
			"Unlike `kvorum group reset-offsets`, the command needs no --execute. On a terminal, it shows the new\n" +
			"offsets and asks for confirmation.",
		Example: "  kvorum group seek billing --to start --dry-run\n" +
			"  kvorum group seek billing --to @2026-01-31T12:00 --topics orders\n" +
			"  kvorum group seek billing --to-group audit\n" +
			"  kvorum group seek billing --to-file offsets.csv",
		RunE: func(cmd *cobra.Command, args []string) error {
			to, err := f.target(cmd)
			if err != nil {
				return err
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error { return f.run(ctx, cmd, c, args[0], to) })
		},
	}
	cmd.Flags().StringVar(&f.to, "to", "", "new offset: start (or earliest), end (or latest), N, +N, -N or @TIMESTAMP")
	cmd.Flags().StringVar(&f.toGroup, "to-group", "", "copy the offsets of this group")
	cmd.Flags().StringVar(&f.toFile, "to-file", "", "read the offsets from a CSV file of TOPIC,PARTITION,OFFSET")
	cmd.Flags().StringSliceVar(&f.topics, "topics", nil, "comma-separated topics (default: all topics with committed offsets)")
	cmd.MarkFlagsMutuallyExclusive("to", "to-group", "to-file")
	cmd.MarkFlagsOneRequired("to", "to-group", "to-file")
	cli.AddDryRun(cmd, &f.dryRun)
	f.out.Add(cmd)
	cli.AddYes(cmd, nil)
	return cmd
}

func (f *seekFlags) target(cmd *cobra.Command) (groups.SeekTo, error) {
	switch {
	case f.toGroup != "":
		return groups.SeekTo{Group: f.toGroup}, nil
	case f.toFile != "":
		return fileTarget(cmd, f.toFile, "")
	}
	at, err := offsets.ParsePosition(f.to, time.Now())
	if err != nil {
		return groups.SeekTo{}, exit.UsageError("--to: " + err.Error())
	}
	return groups.SeekTo{At: &at}, nil
}

func (f *seekFlags) run(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, group string, to groups.SeekTo) error {
	plan, err := groups.PlanReset(ctx, c, group, f.topics, to)
	if err != nil {
		return err
	}
	return commitPlan(ctx, cmd, c, &f.out, group, plan, f.dryRun)
}

// commitPlan asks for confirmation, commits the new offsets and prints them. A dry run only prints them.
func commitPlan(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, out *output.Printer, group string, plan []groups.Seek, dryRun bool) error {
	rows := [][]string{{"TOPIC", "PARTITION", "OLD", "NEW"}}
	for _, s := range plan {
		rows = append(rows, []string{s.Topic, strconv.Itoa(int(s.Partition)), output.NumberOrDash(s.Old), output.NumberOrDash(s.New)})
	}
	if !dryRun {
		if err := cli.ConfirmPlan(ctx, cmd, c, rows, "Reset these offsets of group "+group); err != nil {
			return err
		}
		if err := groups.ResetOffsets(ctx, c, group, plan); err != nil {
			return err
		}
	}
	if err := out.Print(cmd, plan, rows); err != nil || !dryRun || !out.IsTable() {
		return err
	}
	_, err := output.Fprintf(cmd.OutOrStdout(), "\ndry run: no changes made\n")
	return err
}
