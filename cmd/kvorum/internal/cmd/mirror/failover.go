package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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

type failoverFlags struct {
	selected topicsFlag
	timeout  waitFlag
	dryRun   bool
	out      output.Printer
}

func failoverCommand(flags *connect.BrokerFlags) *cobra.Command {
	var f failoverFlags
	cmd := &cobra.Command{
		Use: "failover MIRROR", Short: "Make mirror topics writable immediately, because the source is lost", Args: oneName,
		Long: "End the mirroring of some topics or all without contacting the source, and make them writable. This\n" +
			"cannot be undone. Records that were not yet mirrored are lost, and open transactions are aborted. A\n" +
			"transaction can end up committed in some partitions and aborted in others. If the source is\n" +
			"available, use `kvorum mirror promote` instead.\n\n" +
			"The command reports each partition's recovery point, which is the offset after its last mirrored\n" +
			"record. A topic becomes writable when all its partitions are sealed. If that takes longer than\n" +
			"--timeout, the command names the partitions and exits with status 2, and the brokers continue.\n\n" +
			"The command asks for confirmation on a terminal. --yes skips the prompt.",
		Example: "  kvorum mirror failover dr --dry-run\n  kvorum mirror failover dr --yes -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cmp.Or(f.timeout.check(), f.selected.check(cmd)); err != nil {
				return err
			}
			if !f.dryRun {
				return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error { return f.run(ctx, cmd, c, args[0]) })
			}
			return f.selected.withMirror(cmd, flags, args[0], func(ctx context.Context, c *admin.Cluster, m *mirrors.Mirror, topics []mirrors.Topic) error {
				return f.preview(ctx, cmd, c, m.Name, topics)
			})
		},
	}
	f.selected.add(cmd)
	f.timeout.add(cmd, "how long to wait for a controller, and then for the partitions to be sealed")
	cli.AddYes(cmd, nil)
	cli.AddDryRun(cmd, &f.dryRun)
	f.out.Add(cmd)
	return cmd
}

// failoverPreview is the output of `kvorum mirror failover --dry-run`.
type failoverPreview struct {
	Mirror        string          `json:"mirror"`
	DryRun        bool            `json:"dry_run"`
	TopicStatuses []mirrors.Topic `json:"topic_statuses"`
	Warnings      []string        `json:"warnings,omitempty"`
}

func (f *failoverFlags) preview(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, name string, topics []mirrors.Topic) error {
	if err := mirrors.Alter(ctx, c, mirror.Change{Action: mirror.Failover, Mirror: name, Topics: f.selected, ValidateOnly: true}); err != nil {
		return err
	}
	preview := failoverPreview{name, true, []mirrors.Topic{}, cutover.FailoverWarnings(topics)}
	for _, warning := range preview.Warnings {
		warnf(cmd, "%s", warning)
	}
	rows := [][]string{{"PARTITION", "STATE", "RECOVERY POINT", "LAG", "LAG TIME", "OPEN TRANSACTIONS"}}
	for _, t := range topics {
		if t.Phase != mirror.Mirroring {
			continue
		}
		preview.TopicStatuses = append(preview.TopicStatuses, t)
		for _, p := range t.Partitions {
			open := output.Decimal(int64(p.OpenTransactions))
			if p.State == mirrors.StateUnknown {
				open = "-"
			}
			rows = append(rows, []string{
				output.PartitionName(t.Name, int32(p.Partition)), string(p.State), output.Offset(p.EndOffset),
				atLeast(p.LagRecords, mirrors.Stale(p.State)), seconds(p.LagMs), open,
			})
		}
	}
	err := f.out.PrintTables(cmd, preview, rowsOrNone(rows))
	if f.out.IsTable() {
		output.Fprintf(cmd.OutOrStdout(), "%s: would fail over %s\n", name, output.Count(len(preview.TopicStatuses), "topic"))
	}
	return err
}

func (f *failoverFlags) run(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, name string) error {
	if err := cli.ConfirmOnCluster(ctx, cmd, c, "Abandon the records that are not yet mirrored, and fail over "+f.selected.subject(name)); err != nil {
		return err
	}
	progress := output.NewProgress(cmd)
	result, err := cutover.Failover(ctx, c, name, f.selected, time.Duration(f.timeout), func(text string) { progress.Update("%s", text) })
	if progress.End(); result == nil {
		return err
	}
	for _, warning := range result.Warnings {
		warnf(cmd, "%s", warning)
	}
	if err := errors.Join(err, f.out.PrintTables(cmd, result, sealedRows(result, "RECOVERY POINT")...)); err != nil {
		return err
	}
	return reportWritable(cmd, &f.out, result, "failed over")
}

// sealedRows returns the tables of the stop points, the aborted transactions, the affected producers and the partitions that are not sealed.
// title names the stop point.
func sealedRows(r *cutover.Result, title string) [][][]string {
	stops := [][]string{{"PARTITION", title, "LAST TIMESTAMP", "UNMIRRORED OFFSETS"}}
	aborted := [][]string{{"ABORTED IN", "PRODUCER ID", "FIRST OFFSET"}}
	waiting := [][]string{{"NOT SEALED", "REASON"}}
	for _, p := range r.Partitions {
		name := output.PartitionName(p.Topic, int32(p.Partition))
		if p.Stop == nil {
			waiting = append(waiting, []string{name, p.Waiting})
			continue
		}
		unmirrored := output.Decimal(p.Unmirrored)
		if p.Unmirrored < 0 {
			unmirrored = "unknown"
		} else if !r.SourceChecked {
			unmirrored += " when last seen"
		}
		stops = append(stops, []string{name, output.Offset(p.Stop.EndOffset), output.UnixMillis(p.Stop.TimestampMs), unmirrored})
		for _, t := range p.Stop.Aborted {
			aborted = append(aborted, []string{name, output.Decimal(int64(t.ProducerID)), output.Offset(t.FirstOffset)})
		}
		if omitted := p.Stop.AbortedCount - len(p.Stop.Aborted); omitted > 0 {
			aborted = append(aborted, []string{name, fmt.Sprintf("and %d more", omitted), "-"})
		}
	}
	affected := [][]string{{"PRODUCER THAT MAY HAVE PARTIAL TRANSACTIONS", "LAST MARKER", "TOPICS"}}
	for _, p := range r.AffectedProducers {
		affected = append(affected, []string{output.Decimal(int64(p.ID)), output.UnixMillis(p.LastMs), strings.Join(p.Topics, ",")})
	}
	return [][][]string{rowsOrNone(stops), rowsOrNone(aborted), rowsOrNone(affected), rowsOrNone(waiting)}
}

// reportWritable prints the last line of a promotion or a failover, or fails if a topic is not writable yet.
func reportWritable(cmd *cobra.Command, out *output.Printer, r *cutover.Result, did string) error {
	if err := r.CheckWritable(); err != nil {
		return exit.UnhealthyError(fmt.Sprintf("%v; repeat the command or run `kvorum mirror status %s`", err, r.Mirror))
	}
	if out.IsTable() {
		output.Fprintf(cmd.OutOrStdout(), "\n%s: %s; %s writable\n", r.Mirror, did, output.CountWithVerb(len(r.Topics), "topic"))
	}
	return nil
}
