// Package mirror implements `kvorum mirror`, which copies topics from another cluster with their offsets.
package mirror

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/mirrors"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/protocol/mirror"
)

// Command returns the `kvorum mirror` command.
func Command() *cobra.Command {
	var flags connect.BrokerFlags
	cmd := &cobra.Command{
		Use: "mirror", Aliases: []string{"mirrors"}, Short: "Copy topics from any Kafka cluster with their offsets, and fail over",
		Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
		Long: "Manage mirrors. A mirror copies topics, configs and consumer group offsets from any Kafka cluster\n" +
			"into this cluster. Every record retains its offset. Mirror topics are read-only until they are\n" +
			"promoted, which is a planned cutover, or failed over, which is for a lost source.\n\n" +
			"-b and --profile select the destination, which must be a kvorum cluster.",
	}
	flags.Add(cmd)
	cmd.AddCommand(createCommand(&flags), updateCommand(&flags), listCommand(&flags), statusCommand(&flags), pauseCommand(&flags), resumeCommand(&flags),
		deleteCommand(&flags), verifyCommand(&flags), promoteCommand(&flags), failoverCommand(&flags), reverseCommand(&flags))
	return cmd
}

// oneName accepts exactly one argument, which must not be empty.
func oneName(cmd *cobra.Command, args []string) error {
	if slices.Contains(args, "") {
		return errors.New("empty name") // cli.AddUsageHints replaces the message.
	}
	return cobra.ExactArgs(1)(cmd, args)
}

// topicsFlag is the --topics flag of the commands that act on some topics of a mirror.
type topicsFlag []string

func (f *topicsFlag) add(cmd *cobra.Command) {
	cmd.Flags().StringSliceVar((*[]string)(f), "topics", nil, "comma-separated topic names (default: the whole mirror)")
}

// check rejects an empty flag, which usually comes from an unset shell variable and must not select the whole mirror.
func (f topicsFlag) check(cmd *cobra.Command) error {
	if cmd.Flags().Changed("topics") && (len(f) == 0 || slices.Contains(f, "")) {
		return exit.UsageError("--topics must not be empty")
	}
	return nil
}

// withMirror connects to the cluster, and calls do with a mirror and its selected topics.
func (f topicsFlag) withMirror(cmd *cobra.Command, flags *connect.BrokerFlags, name string,
	do func(ctx context.Context, c *admin.Cluster, m *mirrors.Mirror, topics []mirrors.Topic) error,
) error {
	if err := f.check(cmd); err != nil {
		return err
	}
	return explain(name, flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
		m, err := mirrors.Get(ctx, c, name)
		if err != nil {
			return err
		}
		topics, err := m.Select(f)
		if err != nil {
			return err
		}
		return do(ctx, c, m, topics)
	}))
}

// subject names the selection for a question or a result.
func (f topicsFlag) subject(name string) string {
	if len(f) == 0 {
		return "mirror " + name
	}
	return cli.Named("topic", f) + " of mirror " + name
}

// names returns the names under which a result is reported.
func (f topicsFlag) names(name string) []string {
	if len(f) == 0 {
		return []string{name}
	}
	return f
}

// waitFlag is the --timeout flag of the commands that wait. It replaces the request timeout flag of the group.
type waitFlag time.Duration

func (f *waitFlag) add(cmd *cobra.Command, usage string) {
	cmd.Flags().DurationVar((*time.Duration)(f), "timeout", time.Minute, usage)
}

func (f waitFlag) check() error {
	if time.Duration(f) < time.Second {
		return exit.UsageError("--timeout must be at least 1s")
	}
	return nil
}

func warnf(cmd *cobra.Command, format string, args ...any) {
	output.Fprintf(cmd.ErrOrStderr(), "warning: "+format+"\n", args...)
}

// rowsOrNone returns nil for a table that has only its header, so that the table is not printed.
func rowsOrNone(rows [][]string) [][]string {
	if len(rows) == 1 {
		return nil
	}
	return rows
}

func pauseCommand(flags *connect.BrokerFlags) *cobra.Command {
	var selected topicsFlag
	var dryRun bool
	cmd := &cobra.Command{
		Use: "pause MIRROR", Short: "Stop fetching from the source until the mirror is resumed", Args: oneName,
		Long: "Pause a mirror or some of its topics. The topics stay read-only. The source's retention continues,\n" +
			"so a long pause can leave a gap, or miss the tombstones of a compacted topic.",
		Example: "  kvorum mirror pause legacy\n  kvorum mirror pause legacy --topics clicks",
		RunE: func(cmd *cobra.Command, args []string) error {
			return selected.withMirror(cmd, flags, args[0], func(ctx context.Context, c *admin.Cluster, m *mirrors.Mirror, _ []mirrors.Topic) error {
				err := mirrors.Alter(ctx, c, mirror.Change{Action: mirror.Pause, Mirror: m.Name, Topics: selected, ValidateOnly: dryRun})
				return output.ReportEach(cmd, dryRun, "pause", "paused", selected.names(m.Name), err)
			})
		},
	}
	selected.add(cmd)
	cli.AddDryRun(cmd, &dryRun)
	output.AddResults(cmd)
	return cmd
}

func deleteCommand(flags *connect.BrokerFlags) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "delete MIRROR", Short: "Delete a mirror whose topics are all promoted", Args: oneName,
		Long: "Delete a mirror with its credentials and stop points. Its topics remain, and must all be promoted\n" +
			"or failed over first. `verify` and `reverse` need the mirror, so run them before.\n\n" +
			"The command asks for confirmation on a terminal. --yes skips the prompt.",
		Example: "  kvorum mirror delete legacy --dry-run\n  kvorum mirror delete legacy",
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				change := mirror.Change{Action: mirror.Delete, Mirror: args[0], ValidateOnly: true}
				err := mirrors.Alter(ctx, c, change)
				if m, _ := mirrors.Get(ctx, c, args[0]); err == nil && m != nil && m.ACLs { // A mirror whose entry is invalid can be deleted too.
					warnf(cmd, "the copied ACLs remain, and also apply to later topics and groups with the same names; if the applications have not moved "+
						"here, delete the ACLs with `kvorum acl delete`")
				}
				if change.ValidateOnly = false; err == nil && !dryRun {
					if err := cli.ConfirmOnCluster(ctx, cmd, c, "Delete mirror "+args[0]); err != nil {
						return err
					}
					err = mirrors.Alter(ctx, c, change)
				}
				return output.ReportEach(cmd, dryRun, "delete", "deleted", args, err)
			})
		},
	}
	cli.AddYes(cmd, nil)
	cli.AddDryRun(cmd, &dryRun)
	output.AddResults(cmd)
	return cmd
}
