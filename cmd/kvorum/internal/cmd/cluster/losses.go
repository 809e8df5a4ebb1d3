package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/connection"
	"kvorum/admin/losses"
	admintopics "kvorum/admin/topics"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/protocol/loss"
)

func lossesCommand(flags *connect.BrokerFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "losses", Short: "List, accept and clear known losses of records and audit events", Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
		Long: "List, accept and clear known losses of committed records and audit events. `kvorum cluster health`\n" +
			"fails while a loss is recorded. See docs/operate/losses.md.",
	}
	cmd.AddCommand(lossesListCommand(flags), lossesAcceptCommand(flags), lossesClearCommand(flags))
	return cmd
}

func lossesListCommand(flags *connect.BrokerFlags) *cobra.Command {
	var out output.Printer
	cmd := &cobra.Command{
		Use: "list [TOPIC...]", Short: "List the known losses with their offsets and causes",
		Long: "List the known losses. Losses of one partition with the same cause share an entry, whose offsets\n" +
			"span all of them. Requires DESCRIBE on the cluster. Exits with status 1 if a node does not respond.",
		Example: "  kvorum cluster losses list\n  kvorum cluster losses list orders -o json",
		RunE: func(cmd *cobra.Command, topics []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				all, err := losses.List(ctx, c)
				if all = lossesOf(all, topics); err != nil && len(all) == 0 {
					return err
				}
				for _, topic := range topics { // A loss outlives its topic, so only a name without one has to exist.
					if len(lossesOf(all, []string{topic})) == 0 {
						_, unknown := admintopics.Metadata(ctx, c, topic)
						err = errors.Join(err, unknown)
					}
				}
				return errors.Join(out.PrintOr(cmd, "No losses found.", all, lossRows(all)), err)
			})
		},
	}
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func lossesAcceptCommand(flags *connect.BrokerFlags) *cobra.Command {
	return lossChange{
		verb: "Accept", done: "accepted", consequence: "and give the lost offsets to new records", unaccepted: true, apply: losses.Accept,
	}.command(flags, &cobra.Command{
		Use: "accept {TOPIC... | --all}", Short: "Bring back partitions that are offline because they have lost records",
		Long: "Elect the best replica of each partition that is offline because its log has lost records at its end.\n" +
			"New records get the lost offsets, so consumers may have to be reset. Each loss stays recorded until\n" +
			"you clear it. No replica is given up. Requires ALTER on the cluster.",
		Example: "  kvorum cluster losses accept orders --dry-run\n  kvorum cluster losses accept --all --yes",
	})
}

func lossesClearCommand(flags *connect.BrokerFlags) *cobra.Command {
	return lossChange{
		verb: "Clear", done: "cleared", consequence: "from the cluster's record", apply: losses.Clear,
	}.command(flags, &cobra.Command{
		Use: "clear {TOPIC... | --all}", Short: "Remove losses that have been dealt with, so that health passes again",
		Long: "Remove recorded losses. --all includes dropped audit events. A loss that keeps its partition offline\n" +
			"remains until you accept it. Requires ALTER on the cluster.",
		Example: "  kvorum cluster losses clear orders --dry-run\n  kvorum cluster losses clear --all --yes",
	})
}

// lossChange is a command that changes either the unaccepted losses or the others.
type lossChange struct {
	verb, done, consequence string
	unaccepted              bool
	apply                   func(context.Context, connection.Cluster, []losses.Entry) error

	all, dryRun, yes bool
	out              output.Printer
}

func (f lossChange) command(flags *connect.BrokerFlags, cmd *cobra.Command) *cobra.Command {
	cmd.RunE = func(cmd *cobra.Command, topics []string) error {
		if f.all == (len(topics) > 0) {
			return exit.UsageError("specify either topics or --all")
		}
		return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error { return f.run(ctx, cmd, c, topics) })
	}
	cmd.Flags().BoolVar(&f.all, "all", false, "select all losses")
	cli.AddDryRun(cmd, &f.dryRun)
	cli.AddYes(cmd, &f.yes)
	f.out.Add(cmd)
	return cmd
}

func (f *lossChange) run(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, topics []string) error {
	all, incomplete := losses.List(ctx, c) // The losses that were listed can be changed although a node does not respond.
	selected := slices.DeleteFunc(lossesOf(all, topics), func(e losses.Entry) bool { return e.Unaccepted() != f.unaccepted })
	if incomplete != nil && len(selected) == 0 {
		return incomplete
	}
	for _, topic := range topics {
		switch {
		case len(lossesOf(selected, []string{topic})) > 0:
		case !f.unaccepted && len(lossesOf(all, []string{topic})) > 0:
			return fmt.Errorf("the loss of topic %s keeps its partition offline, no changes made: run `kvorum cluster losses accept %[1]s` first", topic)
		default:
			return errors.Join(fmt.Errorf("topic %s has no loss that can be %s, no changes made: see `kvorum cluster losses list`", topic, f.done), incomplete)
		}
	}
	rows, count := lossRows(selected), fmt.Sprintf("%d losses", len(selected))
	if len(selected) == 1 {
		count = "1 loss"
	}
	switch {
	case len(selected) == 0:
	case f.dryRun:
		output.Fprintf(cmd.ErrOrStderr(), "Dry run: %s would be %s.\n", count, f.done)
	default:
		if !f.yes {
			if err := errors.Join(output.WriteTable(cmd.ErrOrStderr(), rows), cli.Confirm(cmd, f.verb+" "+count+" "+f.consequence+"?")); err != nil {
				return err
			}
		}
		if err := f.apply(ctx, c, selected); err != nil {
			return err
		}
		output.Fprintf(cmd.ErrOrStderr(), "%s %s.\n", count, f.done)
	}
	return errors.Join(f.out.PrintOr(cmd, "No losses found that can be "+f.done+".", selected, rows), incomplete)
}

// lossesOf returns the losses of some topics, or all losses if there are no topics.
func lossesOf(all []losses.Entry, topics []string) []losses.Entry {
	return slices.DeleteFunc(slices.Clone(all), func(e losses.Entry) bool { return len(topics) > 0 && !slices.Contains(topics, e.Topic) })
}

func lossRows(all []losses.Entry) [][]string {
	at := func(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
	rows := [][]string{{"PARTITION OR NODE", "CAUSE", "OFFSETS", "FIRST", "LAST", "KEPT BY"}}
	for _, e := range all {
		offsets, keeper := e.Offsets(), "controllers"
		if offsets == "" && e.Cause != loss.AuditEvents {
			offsets = "unknown"
		}
		if e.KeptBy != nil {
			keeper = fmt.Sprintf("broker %d", *e.KeptBy)
		}
		rows = append(rows, []string{e.Subject(), string(e.Cause), output.OrDash(offsets), at(e.FirstMs), at(e.LastMs), keeper})
	}
	return rows
}
