package group

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/textfile"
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
			to, err := f.target()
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

func (f *seekFlags) target() (admin.SeekTo, error) {
	switch {
	case f.toGroup != "":
		return admin.SeekTo{Group: f.toGroup}, nil
	case f.toFile != "":
		listed, err := ReadOffsets(f.toFile, "")
		return admin.SeekTo{Listed: listed}, err
	}
	at, err := admin.ParseOffsetAt(f.to, time.Now())
	if err != nil {
		return admin.SeekTo{}, exit.UsageError("--to: " + err.Error())
	}
	return admin.SeekTo{At: &at}, nil
}

func (f *seekFlags) run(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, group string, to admin.SeekTo) error {
	plan, err := c.PlanSeek(ctx, group, f.topics, to)
	if err != nil {
		return err
	}
	return commitPlan(ctx, cmd, c, &f.out, group, plan, f.dryRun)
}

// commitPlan asks for confirmation, commits the new offsets and prints them. A dry run only prints them.
func commitPlan(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, out *output.Printer, group string, plan []admin.Seek, dryRun bool) error {
	rows := [][]string{{"TOPIC", "PARTITION", "OLD", "NEW"}}
	for _, s := range plan {
		rows = append(rows, []string{s.Topic, strconv.Itoa(int(s.Partition)), output.NumberOrDash(s.Old), output.NumberOrDash(s.New)})
	}
	if !dryRun {
		if err := cli.ConfirmPlan(ctx, cmd, c, rows, "Reset these offsets of group "+group); err != nil {
			return err
		}
		if err := c.Seek(ctx, group, plan); err != nil {
			return err
		}
	}
	if err := out.Print(cmd, plan, rows); err != nil || !dryRun || !out.IsTable() {
		return err
	}
	_, err := output.Fprintf(cmd.OutOrStdout(), "\ndry run: no changes made\n")
	return err
}

// offsetFields parses the fields of one line of an offsets file.
func offsetFields(fields []string) (partition int32, offset int64, ok bool) {
	if len(fields) != 3 {
		return 0, 0, false
	}
	p, errP := strconv.ParseInt(fields[1], 10, 32)
	offset, errO := strconv.ParseInt(fields[2], 10, 64)
	return int32(p), offset, errP == nil && errO == nil && p >= 0 && offset >= 0
}

// ReadOffsets reads a CSV file of TOPIC,PARTITION,OFFSET, the format that kafka-consumer-groups.sh also reads and writes. For several groups, that
// tool adds the group as the first field. If group is not empty, ReadOffsets uses the lines of that group and the lines without a group.
func ReadOffsets(path, group string) (map[string]map[int32]int64, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	offsets := map[string]map[int32]int64{}
	lines := csv.NewReader(strings.NewReader(text))
	lines.FieldsPerRecord, lines.Comment = -1, '#'
	for {
		fields, err := lines.Read()
		if errors.Is(err, io.EOF) {
			return offsets, nil
		}
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", path, err)
		}
		first := fields[0]
		for i := range fields {
			fields[i] = strings.TrimSpace(fields[i])
		}
		if len(fields) == 1 && fields[0] == "" {
			continue
		}
		if len(fields) == 4 && group != "" {
			// Spaces in a quoted group ID are part of the ID. Only quotes can move the second field from its expected column.
			if _, column := lines.FieldPos(1); column != len(first)+2 {
				fields[0] = first
			}
			if fields[0] != group {
				continue
			}
			fields = fields[1:]
		}
		partition, offset, ok := offsetFields(fields)
		if !ok {
			line, _ := lines.FieldPos(0)
			return nil, fmt.Errorf("%s: line %d: expected TOPIC,PARTITION,OFFSET, got %q", path, line, strings.Join(fields, ","))
		}
		if offsets[fields[0]] == nil {
			offsets[fields[0]] = map[int32]int64{}
		}
		offsets[fields[0]][partition] = offset
	}
}
