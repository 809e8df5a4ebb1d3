package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/mirrors"
	"kvorum/admin/mirrors/verify"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/protocol/mirror"
)

// verified is the output of `kvorum mirror verify`.
type verified struct {
	Mirror string `json:"mirror"`
	verify.Counts
	// Failed is the number of partitions whose comparison is incomplete.
	Failed     int                `json:"failed"`
	Partitions []verify.Partition `json:"partitions"`
	verify.Coverage
	// Unchecked is why Coverage is incomplete, or empty.
	Unchecked string `json:"unchecked,omitempty"`
}

func verifyCommand(flags *connect.BrokerFlags) *cobra.Command {
	var selected topicsFlag
	var source sourceFlags
	var out output.Printer
	cmd := &cobra.Command{
		Use: "verify MIRROR", Short: "Compare mirror topics with the source by offset and checksum", Args: oneName,
		Long: "Read the topics from both clusters, and compare their record batches by offset and checksum. If the\n" +
			"checksums differ, as they do after compaction, the command compares the records. A promoted topic is\n" +
			"compared up to its stop points. The command needs READ on the topics in both clusters, and its own\n" +
			"credentials for the source.\n\n" +
			"Three columns count what only one side has. COMPACTED records are missing on a side that compacts,\n" +
			"and the command compares the latest committed values of their keys instead. DELETED offsets are\n" +
			"deleted or expired at the source. UNMIRRORED offsets are beyond the mirrored log.\n\n" +
			"The exit status is 2 if the clusters differ, if a promoted or stopped partition has unmirrored\n" +
			"offsets, or if a selected topic, group or ACL is not copied. It is 1 if a partition could not be\n" +
			"read, if there are records but none could be compared, or if the groups and ACLs cannot be checked\n" +
			"because the mirror is paused or failing. With --topics, the command compares only records.",
		Example: "  kvorum mirror verify legacy --source-config old.properties\n  kvorum mirror verify dr --source-profile east --topics orders -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			return selected.withMirror(cmd, flags, args[0], func(ctx context.Context, c *admin.Cluster, m *mirrors.Mirror, topics []mirrors.Topic) error {
				if len(topics) == 0 {
					return fmt.Errorf("mirror %s has no topics to compare: run `kvorum mirror status %[1]s`", m.Name)
				}
				if m.Reversing() {
					warnf(cmd, "the reversal into mirror %s is unfinished: repeat `kvorum mirror reverse` to resolve any differences", m.Name)
				}
				from, err := source.connect(ctx, cmd, flags, m)
				if err != nil {
					return err
				}
				defer from.Close()
				v, err := compare(ctx, cmd, c, from, m, topics, len(selected) == 0)
				if err != nil {
					return err
				}
				for _, warning := range v.Warnings {
					warnf(cmd, "%s", warning)
				}
				return printVerified(cmd, &out, v)
			})
		},
	}
	selected.add(cmd)
	source.addForClient(cmd)
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

// compare compares the records of the topics. If whole is set, it also checks the mirror's other topics, groups and ACLs.
func compare(
	ctx context.Context, cmd *cobra.Command, c, source *admin.Cluster, m *mirrors.Mirror, topics []mirrors.Topic, whole bool,
) (v verified, err error) {
	progress := output.NewProgress(cmd)
	defer progress.End()
	var status *mirror.SyncStatus
	if v.Mirror = m.Name; whole {
		progress.Update("checking the groups and ACLs")
		status, err = m.FreshSync(ctx, c)
		if err := cmp.Or(err, v.AddPromoted(ctx, c, source, m)); err != nil {
			v.Unchecked = err.Error()
		}
	}
	v.Partitions, err = verify.Run(ctx, c, source, topics, func(p verify.Progress) {
		progress.Update("%s compared %d of %d partitions, %s", output.ProgressBar(p.Done, p.Partitions), p.Done, p.Partitions, output.Bytes(p.Bytes))
	})
	if err == nil && status != nil {
		v.AddSync(m, status, v.Partitions)
	}
	return v, err
}

// verdict returns an error unless the comparison shows that the mirror is intact.
func (v *verified) verdict() error {
	lost := slices.IndexFunc(v.Partitions, func(p verify.Partition) bool { return p.Final && p.Unmirrored > 0 })
	switch {
	case v.Different > 0:
		return exit.UnhealthyError(fmt.Sprintf("mirror %s differs from its source at %s; unless the topic is promoted, "+
			"`kvorum mirror resume %[1]s --recopy --topics TOPIC --partitions IDS` copies partitions again", v.Mirror, output.Count(int(v.Different), "offset")))
	case lost >= 0:
		p := v.Partitions[lost]
		return exit.UnhealthyError(fmt.Sprintf("the source has records that mirror %s no longer copies, such as in %s from offset %d; after a reversal, "+
			"verify the other cluster's mirror instead", v.Mirror, output.PartitionName(p.Topic, int32(p.Partition)), p.EndOffset))
	case len(v.MissingTopics) > 0:
		return exit.UnhealthyError(fmt.Sprintf("mirror %s lacks source topics that its pattern selects: %s; `kvorum mirror status %[1]s` shows why",
			v.Mirror, output.AbbreviateList(v.MissingTopics)))
	case v.Failed > 0:
		return fmt.Errorf("the comparison of mirror %s is incomplete: %s could not be compared", v.Mirror, output.PartitionCount(v.Failed))
	case len(v.NotCopied) > 0:
		return exit.UnhealthyError(fmt.Sprintf("mirror %s is incomplete: %s Use -o json to list all differences", v.Mirror, v.NotCopied[0]))
	case v.Unchecked != "":
		return fmt.Errorf("cannot check the groups and ACLs of mirror %s: %s; resolve that, or compare only records with --topics", v.Mirror, v.Unchecked)
	case v.Identical == 0 && v.Compacted+v.Deleted+v.Unmirrored > 0:
		return fmt.Errorf("no record of mirror %s could be compared, because none exists in both clusters; run `kvorum mirror status %[1]s`", v.Mirror)
	}
	return nil
}

func printVerified(cmd *cobra.Command, out *output.Printer, v verified) error {
	rows := [][]string{{"PARTITION", "OFFSETS", "IDENTICAL", "DIFFERENT", "COMPACTED", "DELETED", "UNMIRRORED"}}
	problems := [][]string{{"PARTITION", "PROBLEM"}}
	for _, p := range v.Partitions {
		v.Add(p.Counts)
		name, offsets := output.PartitionName(p.Topic, int32(p.Partition)), "-"
		if p.StartOffset < p.EndOffset {
			offsets = fmt.Sprintf("%d-%d", p.StartOffset, p.EndOffset-1)
		}
		if d := p.FirstDifference; d != nil {
			problems = append(problems, []string{name, fmt.Sprintf("first difference at offset %d: %s", d.Offset, d.Reason)})
		}
		if p.Error != "" {
			v.Failed, offsets = v.Failed+1, "incomplete"
			problems = append(problems, []string{name, p.Error})
		}
		rows = append(rows, []string{
			name, offsets, output.Decimal(p.Identical), output.Decimal(p.Different), output.Decimal(p.Compacted), output.Decimal(p.Deleted),
			output.Decimal(p.Unmirrored),
		})
	}
	if err := cmp.Or(out.PrintTables(cmd, v, rowsOrNone(rows), rowsOrNone(problems)), v.verdict()); err != nil || !out.IsTable() {
		return err
	}
	output.Fprintf(cmd.OutOrStdout(), "\nNo differences: %s identical in %s.\n", output.CountWithVerb(int(v.Identical), "record"),
		output.PartitionCount(len(v.Partitions)))
	if v.Compacted+v.Deleted+v.Unmirrored > 0 {
		output.Fprintf(cmd.OutOrStdout(), "On one side only: %d compacted without changing the latest value of a key, %d deleted, %d unmirrored.\n",
			v.Compacted, v.Deleted, v.Unmirrored)
	}
	return nil
}
