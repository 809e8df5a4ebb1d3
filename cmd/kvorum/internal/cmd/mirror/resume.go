package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/mirrors"
	"kvorum/admin/mirrors/cutover"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/protocol/mirror"
)

type resumeFlags struct {
	selected                           topicsFlag
	acceptGap, truncate, acceptConfigs bool
	recopy, acceptKeys                 bool
	partitions                         []int32
	yes, dryRun                        bool
}

// resumed is the details of the result of `kvorum mirror resume`.
type resumed struct {
	Gaps     []cutover.Range         `json:"accepted_gaps,omitempty"`
	Diverged []cutover.Range         `json:"truncated,omitempty"`
	Recopied []cutover.Range         `json:"recopied,omitempty"`
	Suspects []cutover.Range         `json:"accepted_keys,omitempty"`
	Lowered  []cutover.LoweredOffset `json:"lowered_offsets,omitempty"`
	Configs  []mirror.Finding        `json:"accepted_configs,omitempty"`
}

func resumeCommand(flags *connect.BrokerFlags) *cobra.Command {
	var f resumeFlags
	cmd := &cobra.Command{
		Use: "resume MIRROR", Short: "Continue a paused mirror, or partitions that have stopped", Args: oneName,
		Long: "Resume a mirror or some of its topics, and retry the partitions that have stopped. A mirror never\n" +
			"skips or removes records on its own. These flags allow it once, for what the command shows:\n\n" +
			"--accept-gap skips the records that the source deleted before they were mirrored.\n\n" +
			"--truncate removes the records that the source no longer has, for example after an unclean leader\n" +
			"election. Brokers retain them for `kvorum partitions set-aside`. Group offsets on this cluster that\n" +
			"lie beyond the truncation are lowered to it, so stop their consumers first. Without a terminal,\n" +
			"--truncate requires --yes.\n\n" +
			"--recopy sets aside the whole log of each suspect partition, or of --partitions, and copies it again.\n" +
			"Group offsets remain. Stop this cluster's consumers until the lag is zero. It requires --yes too.\n\n" +
			"--accept-keys ends the state suspect without a repair. Run `kvorum mirror verify` first.\n\n" +
			"--accept-configs applies the source's config changes that delete records, such as shorter retention.",
		Example: "  kvorum mirror resume legacy\n  kvorum mirror resume legacy --topics clicks --accept-gap\n" +
			"  kvorum mirror resume legacy --topics orders --truncate --dry-run\n  kvorum mirror resume legacy --accept-configs\n" +
			"  kvorum mirror resume legacy --topics users --partitions 0,3 --recopy",
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case cmd.Flags().Changed("partitions") && (!f.recopy || len(f.selected) == 0 || len(f.partitions) == 0):
				return exit.UsageError("--partitions requires partition numbers, --recopy and --topics")
			case f.recopy && f.acceptKeys:
				return exit.UsageError("specify either --recopy or --accept-keys")
			}
			return f.selected.withMirror(cmd, flags, args[0], func(ctx context.Context, c *admin.Cluster, m *mirrors.Mirror, topics []mirrors.Topic) error {
				return f.run(ctx, cmd, c, m, topics)
			})
		},
	}
	f.selected.add(cmd)
	cmd.Flags().BoolVar(&f.acceptGap, "accept-gap", false, "skip the records that the source has deleted")
	cmd.Flags().BoolVar(&f.truncate, "truncate", false, "set aside and remove the records that have diverged from the source")
	cmd.Flags().BoolVar(&f.acceptConfigs, "accept-configs", false, "apply the config changes that wait for confirmation")
	cmd.Flags().BoolVar(&f.recopy, "recopy", false, "set aside the logs of the suspect partitions, and copy them again")
	cmd.Flags().Int32SliceVar(&f.partitions, "partitions", nil, "comma-separated partitions of --topics for --recopy (default: the suspect partitions)")
	cmd.Flags().BoolVar(&f.acceptKeys, "accept-keys", false, "accept the keys of the suspect partitions as they are")
	cli.AddYes(cmd, &f.yes)
	cli.AddDryRun(cmd, &f.dryRun)
	output.AddResults(cmd)
	return cmd
}

func (f *resumeFlags) run(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, m *mirrors.Mirror, topics []mirrors.Topic) error {
	r, err := f.plan(cmd, m, topics)
	if err != nil {
		return err
	}
	removed := slices.Concat(r.Diverged, r.Recopied)
	table := output.Printer{Format: output.Table}
	tables := append(removalRows(removed), rangeRows("SKIPPED OFFSETS", r.Gaps), rangeRows("SUSPECT OFFSETS", r.Suspects), findingRows(r.Configs))
	if err := table.PrintTables(cmd, nil, tables...); err != nil {
		return err
	}
	switch {
	case f.dryRun:
	case len(removed) > 0:
		err = confirmTruncation(cmd, f.yes, removed, "this cluster")
	case len(r.Gaps)+len(r.Suspects)+len(r.Configs) > 0:
		err = cli.ConfirmOnCluster(ctx, cmd, c, "Accept these changes to "+f.selected.subject(m.Name))
	}
	if err != nil {
		return err
	}
	err = output.ReportEach(cmd, f.dryRun, "resume", "resumed", f.selected.names(m.Name), f.execute(ctx, c, m.Name, &r))
	output.RecordDetails(cmd, r)
	return errors.Join(cmp.Or(err, checkLowered(r.Lowered)), table.PrintTables(cmd, nil, loweredRows(r.Lowered)))
}

// plan returns what the flags accept, and warns of flags that have no effect and of partitions that need a flag.
func (f *resumeFlags) plan(cmd *cobra.Command, m *mirrors.Mirror, topics []mirrors.Topic) (r resumed, err error) {
	if f.recopy {
		if r.Recopied, err = cutover.Recopies(topics, f.partitions); err != nil {
			return r, err
		}
		r.Recopied = accepted(cmd, true, "--recopy without --partitions", "suspect partition", r.Recopied)
	} else if f.acceptKeys {
		r.Suspects = accepted(cmd, true, "--accept-keys", "suspect partition that has caught up", cutover.Suspects(topics))
	} else {
		accepted(cmd, false, "--recopy", "suspect partition", cutover.Suspects(topics))
	}
	r.Gaps, r.Diverged = cutover.Except(cutover.Gaps(topics), r.Recopied), cutover.Except(cutover.Diverged(topics), r.Recopied)
	if m.Sync != nil {
		r.Configs = slices.DeleteFunc(slices.Clone(m.Sync.Findings), func(found mirror.Finding) bool {
			return found.Kind != mirror.ConfigPending || len(f.selected) > 0 && !slices.Contains(f.selected, found.Topic)
		})
	}
	r.Gaps = accepted(cmd, f.acceptGap, "--accept-gap", "partition with a gap", r.Gaps)
	r.Diverged = accepted(cmd, f.truncate, "--truncate", "diverged partition", r.Diverged)
	r.Configs = accepted(cmd, f.acceptConfigs, "--accept-configs", "pending config", r.Configs)
	for i, found := range r.Configs { // The last sentence of the finding recommends this command.
		r.Configs[i].Message, _, _ = strings.Cut(found.Message, " Only `kvorum mirror resume ")
	}
	return r, nil
}

func accepted[T any](cmd *cobra.Command, given bool, flag, noun string, found []T) []T {
	switch {
	case given && len(found) == 0:
		warnf(cmd, "%s has no effect, because the status shows no %s", flag, noun)
	case !given && len(found) > 0:
		warnf(cmd, "the status shows a %s, which may need %s", noun, flag)
		return nil
	}
	return found
}

func (f *resumeFlags) execute(ctx context.Context, c *admin.Cluster, name string, r *resumed) (err error) {
	if r.Lowered, err = cutover.Truncate(ctx, c, name, slices.Concat(r.Diverged, r.Recopied), f.dryRun); err != nil {
		return err
	}
	if err := cutover.AcceptKeys(ctx, c, name, r.Suspects, f.dryRun); err != nil {
		return err
	}
	if err := cutover.AcceptGaps(ctx, c, name, r.Gaps, f.dryRun); err != nil {
		return err
	}
	if err := mirrors.Alter(ctx, c, mirror.Change{Action: mirror.Resume, Mirror: name, Topics: f.selected, ValidateOnly: f.dryRun}); err != nil {
		return err
	}
	if len(r.Configs) == 0 || f.dryRun {
		return nil
	}
	req := mirror.SyncRequest{Mirror: name, AcceptConfigs: true}
	for _, found := range r.Configs {
		req.Topics = append(req.Topics, found.Topic)
	}
	req.Topics = slices.Compact(slices.Sorted(slices.Values(req.Topics)))
	result, err := mirrors.Sync(ctx, c, req)
	if err == nil && result.Status.Error != "" {
		return fmt.Errorf("apply the pending configs: %s", result.Status.Error)
	}
	return err
}

// confirmTruncation asks even without a terminal, because a script cannot know in advance how many records have diverged.
func confirmTruncation(cmd *cobra.Command, yes bool, diverged []cutover.Range, cluster string) error {
	if yes {
		return nil
	}
	var total int
	for _, r := range diverged {
		total += int(r.EndOffset - r.StartOffset)
	}
	return cli.Confirm(cmd, fmt.Sprintf("Set aside and remove %s in %s of %s?", output.Count(total, "offset"), output.PartitionCount(len(diverged)), cluster))
}

// removalRows returns the tables of the diverged records and of the logs that are copied again, unless they are empty.
func removalRows(ranges []cutover.Range) [][][]string {
	var diverged []cutover.Range
	whole := [][]string{{"COPIED AGAIN", "OFFSETS SET ASIDE", "REASON"}}
	for _, r := range ranges {
		if r.Recopy == "" {
			diverged = append(diverged, r)
		} else {
			whole = append(whole, []string{output.PartitionName(r.Topic, int32(r.Partition)), output.Offset(r.EndOffset - r.StartOffset), r.Recopy})
		}
	}
	return slices.DeleteFunc([][][]string{rangeRows("DIVERGED OFFSETS", diverged), whole}, func(rows [][]string) bool { return len(rows) < 2 })
}

func rangeRows(title string, ranges []cutover.Range) [][]string {
	rows := [][]string{{"PARTITION", title, "COUNT"}}
	for _, r := range ranges {
		rows = append(rows, []string{
			output.PartitionName(r.Topic, int32(r.Partition)), fmt.Sprintf("%d-%d", r.StartOffset, r.EndOffset-1), output.Offset(r.EndOffset - r.StartOffset),
		})
	}
	return rowsOrNone(rows)
}

func loweredRows(lowered []cutover.LoweredOffset) [][]string {
	rows := [][]string{{"GROUP", "PARTITION", "OLD OFFSET", "NEW OFFSET", "ERROR"}}
	for _, o := range lowered {
		rows = append(rows, []string{
			o.Group, output.PartitionName(o.Topic, int32(o.Partition)), output.Offset(o.Old), output.Offset(o.New), output.OrDash(o.Error),
		})
	}
	return rowsOrNone(rows)
}

func checkLowered(lowered []cutover.LoweredOffset) error {
	if i := slices.IndexFunc(lowered, func(o cutover.LoweredOffset) bool { return o.Error != "" }); i >= 0 {
		return exit.UnhealthyError(fmt.Sprintf("group %s has an offset beyond the truncation and would skip records, so reset it with "+
			"`kvorum group reset-offsets`: %s", lowered[i].Group, lowered[i].Error))
	}
	return nil
}
