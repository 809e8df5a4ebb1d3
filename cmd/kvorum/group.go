package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
)

func groupCommand() *cobra.Command {
	var flags brokerFlags
	cmd := &cobra.Command{Use: "group", Short: "Manage consumer groups and their offsets", Args: cobra.NoArgs, RunE: needSubcommand}
	flags.add(cmd)
	cmd.AddCommand(groupList(&flags), groupDescribe(&flags), groupDelete(&flags), groupSeek(&flags), groupClone(&flags), groupOffsetDelete(&flags),
		groupWatch(&flags))
	return cmd
}

func groupList(flags *brokerFlags) *cobra.Command {
	var states []string
	var out output
	cmd := &cobra.Command{
		Use: "list", Short: "List groups", Args: cobra.NoArgs,
		Example: "  kvorum group list\n  kvorum group list --states Empty,Stable -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := normalizeStates(states, slices.Concat(groupStates, []string{"NotReady"})); err != nil {
				return err
			}
			return flags.cluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				groups, err := c.ListGroups(ctx, states...)
				if err != nil {
					return err
				}
				rows := [][]string{{"GROUP", "COORDINATOR", "STATE", "PROTOCOL TYPE"}}
				for _, g := range groups {
					rows = append(rows, []string{g.Name, strconv.Itoa(int(g.Coordinator)), g.State, orDash(g.Type)})
				}
				return out.print(cmd, groups, rows)
			})
		},
	}
	cmd.Flags().StringSliceVarP(&states, "states", "s", nil,
		"list only groups in these states: Empty, Stable, PreparingRebalance, CompletingRebalance, Assigning, Reconciling, NotReady")
	out.add(cmd)
	return cmd
}

// normalizeStates replaces each case-insensitive --states value with the canonical state name.
func normalizeStates(given, all []string) error {
	for i, state := range given {
		known := slices.IndexFunc(all, func(s string) bool { return strings.EqualFold(s, state) })
		if known < 0 {
			return usageError(fmt.Sprintf("invalid --states value %q: must be one of %s", state, strings.Join(all, ", ")))
		}
		given[i] = all[known]
	}
	return nil
}

func groupDescribe(flags *brokerFlags) *cobra.Command {
	var summary bool
	var out output
	cmd := &cobra.Command{
		Use: "describe GROUP...", Short: "Show a group's members, committed offsets and consumer lag", Args: cobra.MinimumNArgs(1), SuggestFor: []string{"lag"},
		Long: "Show a group's members, committed offsets, consumer lag and recent rebalances.\n\n" +
			"The rebalance reasons come from the memory of the group coordinator. Apache Kafka brokers do not\n" +
			"report them.",
		Example: "  kvorum group describe billing\n  kvorum group describe billing audit --summary\n  kvorum group describe billing -o json",
		RunE: func(cmd *cobra.Command, names []string) error {
			return flags.cluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				groups, failed := c.DescribeGroups(ctx, names...)
				if len(groups) == 0 {
					return failed
				}
				heads, offsets := groupTables(groups)
				if summary {
					offsets = nil
				}
				return errors.Join(out.tables(cmd, groups, heads, memberTable(groups), offsets, rebalanceTable(groups)), failed)
			})
		},
	}
	cmd.Flags().BoolVar(&summary, "summary", false, "omit the per-partition table")
	out.add(cmd)
	return cmd
}

func groupTables(groups []admin.Group) (heads, offsets [][]string) {
	heads = [][]string{{"GROUP", "COORDINATOR", "STATE", "ASSIGNOR", "MEMBERS", "TOTAL LAG"}}
	offsets = [][]string{{"GROUP", "TOPIC", "PARTITION", "COMMITTED", "START", "END", "LAG", "MEMBER", "CLIENT", "HOST"}}
	for _, g := range groups {
		heads = append(heads, []string{g.Name, strconv.Itoa(int(g.Coordinator)), g.State, orDash(g.Assignor), strconv.Itoa(len(g.Members)),
			decimal(g.TotalLag)})
		for _, o := range g.Offsets {
			offsets = append(offsets, []string{g.Name, o.Topic, strconv.Itoa(int(o.Partition)), numberOrDash(o.Committed), numberOrDash(o.Start),
				numberOrDash(o.End), numberOrDash(o.Lag), orDash(o.Member), orDash(o.ClientID), orDash(o.Host)})
		}
	}
	return heads, offsets
}

// memberTable returns the table of members. It includes members without partitions, which the per-partition table does not show.
func memberTable(groups []admin.Group) [][]string {
	rows := [][]string{{"GROUP", "MEMBER", "CLIENT", "HOST", "EPOCH", "PARTITIONS", "LAG"}}
	for _, g := range groups {
		for _, m := range g.Members {
			epoch := "-"
			if m.Epoch > 0 {
				epoch = strconv.Itoa(int(m.Epoch))
			}
			rows = append(rows, []string{g.Name, m.ID, orDash(m.ClientID), orDash(m.Host), epoch, strconv.Itoa(m.Partitions), decimal(m.Lag)})
		}
	}
	return rows
}

// shownRebalances is the maximum number of rebalances per group in table output. JSON output has all known rebalances.
const shownRebalances = 5

func rebalanceTable(groups []admin.Group) [][]string {
	rows := [][]string{{"GROUP", "REBALANCED", "EPOCH", "MEMBERS", "REASON"}}
	for _, g := range groups {
		for _, r := range g.Rebalances[max(len(g.Rebalances)-shownRebalances, 0):] {
			rows = append(rows, []string{g.Name, formatTime(time.UnixMilli(r.TimeMs)), strconv.Itoa(int(r.Epoch)),
				strconv.Itoa(r.Members), r.Reason})
		}
	}
	return rows
}

// numberOrDash formats n, or returns a dash if n is negative.
func numberOrDash(n int64) string {
	if n < 0 {
		return "-"
	}
	return decimal(n)
}

func groupDelete(flags *brokerFlags) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "delete GROUP...", Short: "Delete empty groups and their committed offsets", Args: cobra.MinimumNArgs(1),
		Example: "  kvorum group delete billing --dry-run\n  kvorum group delete billing",
		RunE: func(cmd *cobra.Command, names []string) error {
			return flags.cluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				if !dryRun {
					return reportEach(cmd, false, "", "deleted", names, c.DeleteGroups(ctx, names...))
				}
				groups, err := c.DescribeGroups(ctx, names...)
				failed := admin.Failures{}
				if err != nil && !errors.As(err, &failed) {
					return err
				}
				for _, g := range groups {
					if len(g.Members) > 0 {
						failed[g.Name] = fmt.Errorf("group %s has %s and is %s: stop its consumers before deleting it",
							g.Name, count(len(g.Members), "member"), g.State)
					}
				}
				if len(failed) > 0 {
					err = failed
				}
				return reportEach(cmd, true, "delete", "", names, err)
			})
		},
	}
	addDryRun(cmd, &dryRun)
	return cmd
}
