package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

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

type reverseFlags struct {
	selected                      topicsFlag
	source                        sourceFlags
	timeout                       waitFlag
	reversal                      cutover.Reversal
	file                          string
	keepPlaceholders, yes, dryRun bool
	out                           output.Printer
}

// reversed is the output of `kvorum mirror reverse`.
type reversed struct {
	DryRun bool `json:"dry_run"`
	*cutover.ReversePlan
	cutover.Reversed
}

func reverseCommand(flags *connect.BrokerFlags) *cobra.Command {
	var f reverseFlags
	cmd := &cobra.Command{
		Use: "reverse MIRROR", Short: "Make the source of a mirror a mirror of this cluster", Args: oneName,
		Long: "Reverse a mirror between two kvorum clusters. Run the command against the cluster that has MIRROR.\n" +
			"It creates a mirror with the same settings on the old source, whose topics become read-only.\n" +
			"With --topics, only those topics change direction.\n\n" +
			"After a failover, the old source can have records that this cluster never received. The command shows\n" +
			"their offsets. After confirmation, the brokers remove them and retain them for `kvorum partitions\n" +
			"set-aside`. If retention or compaction has changed the old source's earlier records, the whole log is\n" +
			"set aside and copied again. Without a terminal, these steps require --yes.\n\n" +
			"Before a promotion, the command is a planned swap: it makes the old source read-only, promotes\n" +
			"MIRROR, and starts the reverse mirror. Stop the applications first.\n\n" +
			"--source-config needs ALTER on the old source. --reverse-config has the credentials with which the\n" +
			"old source's brokers read this cluster. To compare records, the command needs READ in both clusters.\n" +
			"If the command is interrupted, run it again.",
		Example: "  kvorum mirror reverse dr --source-profile east --reverse-config west-reader.properties --dry-run\n" +
			"  kvorum mirror reverse dr --source-profile east --reverse-config west-reader.properties\n" +
			"  kvorum mirror reverse dr --source-profile east --topics orders",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if err := cmp.Or(f.timeout.check(), rejectEmpty(cmd, "reverse-config", "reverse-source", "reverse-name")); err != nil {
				return err
			}
			r := &f.reversal
			r.Topics = f.selected
			if r.Credentials, err = readCredentials(cmd, f.file, f.keepPlaceholders); err != nil {
				return err
			}
			return f.selected.withMirror(cmd, flags, args[0], func(ctx context.Context, c *admin.Cluster, m *mirrors.Mirror, _ []mirrors.Topic) error {
				if r.Standby, err = f.source.connect(ctx, cmd, flags, m); err != nil {
					return err
				}
				defer r.Standby.Close()
				r.Primary, r.Mirror, r.Name, r.Timeout = c, m.Name, cmp.Or(r.Name, m.Name), time.Duration(f.timeout)
				return f.run(ctx, cmd, r)
			})
		},
	}
	f.selected.add(cmd)
	f.source.addForClient(cmd)
	cmd.Flags().StringVar(&f.file, "reverse-config", "", "client properties file with which the old source's brokers connect to this cluster")
	cmd.Flags().StringSliceVar(&f.reversal.Addresses, "reverse-source", nil,
		"comma-separated addresses at which the old source reaches this cluster (default: the advertised addresses)")
	cmd.Flags().StringVar(&f.reversal.Name, "reverse-name", "", "name of the mirror on the old source (default: MIRROR)")
	cmd.Flags().BoolVar(&f.reversal.RecopyUnreadable, "recopy-unreadable", false, "copy partitions again if they cannot be compared without READ on the topic")
	addKeepPlaceholders(cmd, &f.keepPlaceholders)
	addAllowActive(cmd, &f.reversal.AllowActiveGroups)
	f.timeout.add(cmd, "how long to wait for each step")
	cli.AddYes(cmd, &f.yes)
	cli.AddDryRun(cmd, &f.dryRun)
	f.out.Add(cmd)
	return cmd
}

func (f *reverseFlags) run(ctx context.Context, cmd *cobra.Command, r *cutover.Reversal) error {
	progress := output.NewProgress(cmd)
	r.Progress = func(text string) { progress.Update("%s", text) }
	plan, err := r.Plan(ctx)
	if progress.End(); err != nil {
		return err
	}
	if len(plan.Unchecked) > 0 {
		warnf(cmd, "without DESCRIBE_CONFIGS on the old source, the plan cannot detect compaction that was enabled there after the cutover in these topics: "+
			"%s; grant it, or run `kvorum mirror verify %s` against the old source afterward", output.AbbreviateList(plan.Unchecked), r.Name)
	}
	result := reversed{DryRun: f.dryRun, ReversePlan: plan, Reversed: cutover.Reversed{Lowered: []cutover.LoweredOffset{}}}
	if f.dryRun || len(plan.Blockers) > 0 {
		tables := readinessRows(r.Mirror, plan.Readiness)
		if f.dryRun { // Otherwise the steps would seem to have been done.
			tables = append(tables, planRows(plan)...)
		}
		err := f.out.PrintTables(cmd, result, tables...)
		if err == nil && len(plan.Blockers) > 0 {
			return &cutover.NotReadyError{Mirror: r.Mirror, Blockers: plan.Blockers}
		}
		return err
	}
	if err := cli.ConfirmPlan(ctx, cmd, r.Primary, stepRows(plan), "Reverse "+f.selected.subject(r.Mirror)); err != nil {
		return err
	}
	progress = output.NewProgress(cmd)
	result.Reversed, err = r.Run(ctx, plan, func(diverged []cutover.Range) error {
		if f.yes {
			return nil
		}
		for _, rows := range removalRows(diverged) {
			_ = output.WriteTable(progress.Clearing(cmd.ErrOrStderr()), rows) // The question repeats the totals.
		}
		if confirmTruncation(cmd, false, diverged, "the old source") != nil {
			return errors.New("the truncation was not confirmed; the old source is read-only, and does not follow this cluster until you repeat " +
				"the command, with --yes if there is no terminal")
		}
		return nil
	})
	progress.End()
	if errors.Is(err, cutover.ErrStandbyReadOnly) {
		selection := r.Name
		if len(plan.Promote) > 0 && (len(r.Topics) > 0 || !plan.Create) {
			selection += " --topics " + strings.Join(plan.Promote, ",")
		}
		err = fmt.Errorf("%w; repeat the command, or run `kvorum mirror failover %s` against the old source to make them writable again", err, selection)
	}
	if err != nil {
		return errors.Join(err, f.out.PrintTables(cmd, result, append(readinessRows(r.Mirror, plan.Readiness), loweredRows(result.Lowered))...))
	}
	return f.report(cmd, result)
}

func (f *reverseFlags) report(cmd *cobra.Command, r reversed) error {
	tables := append(readinessRows(r.Mirror, r.Readiness), append(planRows(r.ReversePlan), loweredRows(r.Lowered), findingRows(r.NotCopied))...)
	if err := f.out.PrintTables(cmd, r, tables...); err != nil {
		return err
	}
	if len(r.Diverged)+len(r.Recopied) > 0 && f.out.IsTable() {
		output.Fprintf(cmd.OutOrStdout(), "\nTo recover the removed records, run `kvorum partitions set-aside list` against the old source.\n")
	}
	if !r.Complete && len(r.NotCopied) == 1 && r.NotCopied[0].Kind == mirror.GroupConfigsNotCopied {
		return exit.UnhealthyError(fmt.Sprintf("mirror %s on the old source runs, but is incomplete: %s --allow-active-groups accepts this", r.ReverseMirror,
			r.NotCopied[0].Message))
	}
	if !r.Complete {
		return exit.UnhealthyError(fmt.Sprintf("mirror %s on the old source is in state %s: run `kvorum mirror status %[1]s` against that cluster, and "+
			"repeat this command", r.ReverseMirror, r.Status.State))
	}
	if f.out.IsTable() {
		output.Fprintf(cmd.OutOrStdout(), "\n%s: reversed; the old source mirrors this cluster\n", r.Mirror)
	}
	return checkLowered(r.Lowered)
}

// planRows returns the tables of the steps, the diverged records and the topics that the reversal leaves out.
func planRows(p *cutover.ReversePlan) [][][]string {
	left := [][]string{{"STILL WRITABLE ON THE OLD SOURCE", "REASON"}}
	for _, topic := range p.StandbyOnly {
		left = append(left, []string{topic, "this cluster does not have the topic"})
	}
	for _, topic := range p.Conflicting {
		left = append(left, []string{topic, "both clusters have created it separately, so it is not mirrored"})
	}
	return slices.Concat([][][]string{stepRows(p)}, removalRows(slices.Concat(p.Diverged, p.Recopied)),
		[][][]string{rangeRows("DELETED HERE, RETAINED ON THE OLD SOURCE", p.Retained), rowsOrNone(left)})
}

func stepRows(p *cutover.ReversePlan) [][]string {
	rows := [][]string{{"CLUSTER", "STEP"}}
	step := func(needed bool, cluster, text string) {
		if needed {
			rows = append(rows, []string{cluster, text})
		}
	}
	const old = "old source"
	step(p.Replace, old, "delete the finished mirror "+p.ReverseMirror)
	step(p.Create, old, "create mirror "+p.ReverseMirror)
	step(p.Reopen, old, "reopen the finished mirror "+p.ReverseMirror)
	step(len(p.Adopt) > 0, old, "make read-only: "+output.AbbreviateList(p.Adopt))
	step(len(p.Promote) > 0, "this cluster", "promote: "+output.AbbreviateList(p.Promote))
	step(len(p.Denied) > 0, old, "delete the ACL that denies User:* WRITE on: "+output.AbbreviateList(p.Denied))
	step(len(p.Diverged) > 0, old, "set aside the diverged records of "+output.PartitionCount(len(p.Diverged)))
	step(len(p.Recopied) > 0, old, "set aside and copy again "+output.PartitionCount(len(p.Recopied)))
	step(true, old, "resume mirror "+p.ReverseMirror)
	return rows
}
