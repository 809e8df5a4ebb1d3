// Package group implements `kvorum group`, which manages groups and their offsets.
package group

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/groups"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/output"
)

// Command returns the `kvorum group` command.
func Command() *cobra.Command {
	var flags connect.BrokerFlags
	cmd := &cobra.Command{Use: "group", Short: "Manage consumer groups and their offsets", Args: cobra.NoArgs, RunE: cli.NeedSubcommand}
	flags.Add(cmd)
	cmd.AddCommand(listCommand(&flags), describeCommand(&flags), deleteCommand(&flags), seekCommand(&flags), cloneCommand(&flags), offsetDeleteCommand(&flags),
		resetOffsetsCommand(&flags), watchCommand(&flags), configCommand(&flags))
	return cmd
}

func describeCommand(flags *connect.BrokerFlags) *cobra.Command {
	var summary bool
	var out output.Printer
	cmd := &cobra.Command{
		Use: "describe GROUP...", Short: "Show a group's members, committed offsets and consumer lag", Args: cobra.MinimumNArgs(1), SuggestFor: []string{"lag"},
		Long: "Show a group's members, committed offsets, consumer lag and recent rebalances.\n\n" +
			"The rebalance reasons come from the memory of the group coordinator. Apache Kafka brokers do not\n" +
			"report them.",
		Example: "  kvorum group describe billing\n  kvorum group describe billing audit --summary\n  kvorum group describe billing -o json",
		RunE: func(cmd *cobra.Command, names []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				groups, failed := groups.Describe(ctx, c, names...)
				if len(groups) == 0 {
					return failed
				}
				warnOfUnknownLag(cmd, groups)
				heads, offsets := groupTables(groups)
				if summary {
					offsets = nil
				}
				return errors.Join(out.PrintTables(cmd, groups, heads, memberTable(groups), offsets, rebalanceTable(groups)), failed)
			})
		},
	}
	cmd.Flags().BoolVar(&summary, "summary", false, "omit the per-partition table")
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

// warnOfUnknownLag keeps a total lag that omits partitions from looking like a group that has caught up.
func warnOfUnknownLag(cmd *cobra.Command, described []groups.Group) {
	for _, g := range described {
		unknown := slices.DeleteFunc(slices.Clone(g.Offsets), func(o groups.Offset) bool { return o.Lag >= 0 || o.Error == "" })
		if len(unknown) > 0 {
			output.Fprintf(cmd.ErrOrStderr(), "warning: the total lag of group %s omits %s, such as %s-%d (%s): run `kvorum cluster health`\n",
				g.Name, output.Count(len(unknown), "partition"), unknown[0].Topic, unknown[0].Partition, unknown[0].Error)
		} else if g.LagIncomplete {
			output.Fprintf(cmd.ErrOrStderr(), "warning: the total lag of group %s omits topics that the principal may not describe, or whose lag the "+
				"coordinator does not report\n", g.Name)
		}
	}
}

func groupTables(groups []groups.Group) (heads, offsets [][]string) {
	heads = [][]string{{"GROUP", "COORDINATOR", "STATE", "ASSIGNOR", "MEMBERS", "TOTAL LAG"}}
	offsets = [][]string{{"GROUP", "TOPIC", "PARTITION", "COMMITTED", "START", "END", "LAG", "MEMBER", "CLIENT", "HOST"}}
	for _, g := range groups {
		heads = append(heads, []string{g.Name, strconv.Itoa(int(g.Coordinator)), g.State, output.OrDash(g.Assignor), strconv.Itoa(len(g.Members)),
			output.Decimal(g.TotalLag)})
		for _, o := range g.Offsets {
			offsets = append(offsets, []string{g.Name, o.Topic, strconv.Itoa(int(o.Partition)), output.NumberOrDash(o.Committed), output.NumberOrDash(o.Start),
				output.NumberOrDash(o.End), output.NumberOrDash(o.Lag), output.OrDash(o.Member), output.OrDash(o.ClientID), output.OrDash(o.Host)})
		}
	}
	return heads, offsets
}

// memberTable returns the table of members. It includes members without partitions, which the per-partition table does not show.
func memberTable(groups []groups.Group) [][]string {
	rows := [][]string{{"GROUP", "MEMBER", "CLIENT", "HOST", "EPOCH", "PARTITIONS", "LAG"}}
	for _, g := range groups {
		for _, m := range g.Members {
			epoch := "-"
			if m.Epoch > 0 {
				epoch = strconv.Itoa(int(m.Epoch))
			}
			rows = append(rows, []string{g.Name, m.ID, output.OrDash(m.ClientID), output.OrDash(m.Host), epoch, strconv.Itoa(m.Partitions), output.Decimal(m.Lag)})
		}
	}
	return rows
}

// shownRebalances is the maximum number of rebalances per group in table output. JSON output has all known rebalances.
const shownRebalances = 5

func rebalanceTable(groups []groups.Group) [][]string {
	rows := [][]string{{"GROUP", "REBALANCED", "EPOCH", "MEMBERS", "REASON"}}
	for _, g := range groups {
		for _, r := range g.Rebalances[max(len(g.Rebalances)-shownRebalances, 0):] {
			rows = append(rows, []string{g.Name, output.Time(time.UnixMilli(r.TimeMs)), strconv.Itoa(int(r.Epoch)),
				strconv.Itoa(r.Members), r.Reason})
		}
	}
	return rows
}

// States lists the valid values of --state, in the order in which the Apache Kafka tool prints them.
var States = []string{"CompletingRebalance", "PreparingRebalance", "Reconciling", "Empty", "Assigning", "Stable", "Dead"}
