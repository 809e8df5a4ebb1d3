package mirror

import (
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

type promoteFlags struct {
	selected                        topicsFlag
	source                          sourceFlags
	timeout                         waitFlag
	denyWrites, allowActive, dryRun bool
	out                             output.Printer
}

func addAllowActive(cmd *cobra.Command, allow *bool) {
	cmd.Flags().BoolVar(allow, "allow-active-groups", false, "accept groups that are active at the source, or whose offsets or configs were not copied")
}

func promoteCommand(flags *connect.BrokerFlags) *cobra.Command {
	var f promoteFlags
	cmd := &cobra.Command{
		Use: "promote MIRROR", Short: "Make mirror topics writable in a planned cutover, without loss", Args: oneName,
		Long: "End the mirroring of some topics or all, and make them writable. This cannot be undone. The command\n" +
			"first waits until the source receives no writes, the lag is zero, no transaction is open, and the\n" +
			"topics' consumer groups are inactive at the source and have their final offsets here. If that does\n" +
			"not happen within --timeout, it promotes nothing and exits with status 2. --dry-run checks once.\n\n" +
			"--deny-writes first creates an ACL at the source that denies User:* WRITE on each topic. It needs\n" +
			"source credentials with ALTER on that cluster. Super users bypass the ACL. The command deletes the\n" +
			"ACL again if the promotion does not start.\n\n" +
			"With source credentials, the command finally checks that the source has no later records. If it is\n" +
			"interrupted, run it again. It asks for confirmation on a terminal. --yes skips the prompt.",
		Example: "  kvorum mirror promote legacy --dry-run\n  kvorum mirror promote legacy --topics orders,payments\n" +
			"  kvorum mirror promote legacy --deny-writes --source-config old-admin.properties --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.timeout.check(); err != nil {
				return err
			}
			return f.selected.withMirror(cmd, flags, args[0], func(ctx context.Context, c *admin.Cluster, m *mirrors.Mirror, topics []mirrors.Topic) (err error) {
				p := cutover.Promotion{
					Mirror: m.Name, Topics: f.selected, AllowActiveGroups: f.allowActive, DenyWrites: f.denyWrites, Timeout: time.Duration(f.timeout),
				}
				if f.denyWrites || f.source.given(cmd) {
					if p.Source, err = f.source.connect(ctx, cmd, flags, m); err != nil {
						return err
					}
					defer p.Source.Close()
				}
				if f.dryRun {
					return f.preview(ctx, cmd, c, p, topics)
				}
				return f.run(ctx, cmd, c, p)
			})
		},
	}
	f.selected.add(cmd)
	f.source.addForClient(cmd)
	f.timeout.add(cmd, "how long to wait for the checks to pass, and then for the partitions to be sealed")
	cmd.Flags().BoolVar(&f.denyWrites, "deny-writes", false, "deny writes to the topics at the source with an ACL")
	addAllowActive(cmd, &f.allowActive)
	cli.AddYes(cmd, nil)
	cli.AddDryRun(cmd, &f.dryRun)
	f.out.Add(cmd)
	return cmd
}

// promotionPreview is the output of `kvorum mirror promote --dry-run`.
type promotionPreview struct {
	Mirror string   `json:"mirror"`
	DryRun bool     `json:"dry_run"`
	Topics []string `json:"topics"`
	cutover.Readiness
}

func (f *promoteFlags) preview(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, p cutover.Promotion, topics []mirrors.Topic) error {
	readiness, err := cutover.Check(ctx, c, p)
	if err != nil {
		return err
	}
	names := mirrors.Names(slices.DeleteFunc(topics, func(t mirrors.Topic) bool { return t.Phase != mirror.Mirroring }))
	if f.denyWrites {
		warnings, err := cutover.CheckDenial(ctx, p.Source, names)
		if err != nil {
			return err
		}
		for _, warning := range warnings {
			warnf(cmd, "%s", warning)
		}
	}
	if err := f.out.PrintTables(cmd, promotionPreview{p.Mirror, true, names, *readiness}, readinessRows(p.Mirror, *readiness)...); err != nil {
		return err
	}
	if f.denyWrites && f.out.IsTable() {
		output.Fprintf(cmd.OutOrStdout(), "%s: would deny writes to %s at the source\n", p.Mirror, output.Count(len(names), "topic"))
	}
	if len(readiness.Blockers) > 0 {
		return &cutover.NotReadyError{Mirror: p.Mirror, Blockers: readiness.Blockers}
	}
	if f.out.IsTable() {
		output.Fprintf(cmd.OutOrStdout(), "%s: would promote %s\n", p.Mirror, output.Count(len(names), "topic"))
	}
	return nil
}

func (f *promoteFlags) run(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, p cutover.Promotion) error {
	question := "Promote " + f.selected.subject(p.Mirror)
	if f.denyWrites {
		question = "Deny writes at the source, and promote " + f.selected.subject(p.Mirror)
	}
	if err := cli.ConfirmOnCluster(ctx, cmd, c, question); err != nil {
		return err
	}
	progress := output.NewProgress(cmd)
	p.Progress = func(text string) { progress.Update("%s", text) }
	result, err := cutover.Promote(ctx, c, p)
	progress.End()
	for _, warning := range result.Warnings {
		warnf(cmd, "%s", warning)
	}
	if len(result.Denied) > 0 {
		output.Fprintf(cmd.ErrOrStderr(), "An ACL denies writes at the source, except for its super users. To undo that, run against the source:\n"+
			"  kvorum acl delete --deny 'User:*' --operation write topic:%s\n", strings.Join(result.Denied, " topic:"))
	}
	tables := append(readinessRows(p.Mirror, result.Readiness), sealedRows(result, "STOP POINT")...)
	if err := errors.Join(err, f.out.PrintTables(cmd, result, tables...)); err != nil {
		return err
	}
	if err := reportWritable(cmd, &f.out, result, "promoted"); err != nil {
		return err
	}
	if err := result.CheckLossless(); err != nil {
		return exit.UnhealthyError(err.Error())
	}
	if !result.SourceChecked && f.out.IsTable() {
		output.Fprintf(cmd.OutOrStdout(), "To check the source for later writes, run `kvorum mirror verify %s`.\n", p.Mirror)
	}
	return nil
}

// maxBlockerRows limits the table of blockers, which can have a row for each partition. JSON output has all of them.
const maxBlockerRows = 20

func readinessRows(name string, r cutover.Readiness) [][][]string {
	withHint := func(b cutover.Blocker) string { return strings.TrimSuffix(b.Message+"; "+blockerHint(name, b), "; ") }
	plain := func(b cutover.Blocker) string { return b.Message }
	return [][][]string{findingRows(r.Findings), blockerRows("ACCEPTED", r.Accepted, plain), blockerRows("NOT READY", r.Blockers, withHint)}
}

func blockerRows(title string, blockers []cutover.Blocker, reason func(cutover.Blocker) string) [][]string {
	rows := [][]string{{title, "REASON"}}
	for _, b := range blockers[:min(len(blockers), maxBlockerRows)] {
		rows = append(rows, []string{b.Subject, reason(b)})
	}
	if omitted := len(blockers) - maxBlockerRows; omitted > 0 {
		rows = append(rows, []string{fmt.Sprintf("and %d more", omitted), "-o json lists all"})
	}
	return rowsOrNone(rows)
}
