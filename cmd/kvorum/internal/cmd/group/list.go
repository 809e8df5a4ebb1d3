package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/failure"
	"kvorum/admin/groups"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/output"
)

func listCommand(flags *connect.BrokerFlags) *cobra.Command {
	var states, topics []string
	var out output.Printer
	cmd := &cobra.Command{
		Use: "list", Short: "List groups with their state, members and consumer lag", Args: cobra.NoArgs,
		Long: "List groups with their state, type, member count, total lag and topics.\n\n" +
			"A lag such as >=120 omits partitions whose lag is unknown, and a dash means that the group could not\n" +
			"be described. The command then prints a warning. It exits with status 1 if groups may be missing\n" +
			"from the list.",
		Example: "  kvorum group list\n  kvorum group list --topics orders\n  kvorum group list --states Empty,Stable -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cli.NormalizeStates(states, slices.Concat(States, []string{"NotReady"})); err != nil {
				return err
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				summaries, missing := summarizeAll(ctx, c)
				if summaries == nil {
					return missing
				}
				summaries = slices.DeleteFunc(summaries, func(g groups.Summary) bool { return !selected(&g, states, topics) })
				warnOfIncompleteLag(cmd, summaries)
				return errors.Join(out.Print(cmd, summaries, summaryTable(summaries)), missing)
			})
		},
	}
	cmd.Flags().StringSliceVarP(&states, "states", "s", nil,
		"list only groups in these states: Empty, Stable, PreparingRebalance, CompletingRebalance, Assigning, Reconciling, NotReady")
	cmd.Flags().StringSliceVar(&topics, "topics", nil, "list only groups that consume one of these comma-separated topics")
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

// summarizeAll returns all groups. If a coordinator is unavailable, it waits for the failover, and otherwise returns the groups of the other
// coordinators with an error.
func summarizeAll(ctx context.Context, c *admin.Cluster) ([]groups.Summary, error) {
	summaries, err := groups.Summarize(ctx, c)
	if err == nil || summaries == nil && errors.Is(err, context.DeadlineExceeded) {
		return summaries, err
	}
	if listed, _ := groups.List(ctx, c); listed != nil { // ListGroups is the call that waits.
		summaries, err = groups.Summarize(ctx, c)
	}
	if failed, partial := errors.AsType[failure.Failures](err); partial {
		for name := range failed {
			failed[name] = fmt.Errorf("%w: run `kvorum cluster health` for details", failed[name])
		}
	}
	return summaries, err
}

// selected reports whether a group passes the filters. A group whose topics are unknown passes the topic filter, because it may consume any topic.
func selected(g *groups.Summary, states, topics []string) bool {
	inState := slices.ContainsFunc(states, func(state string) bool { return strings.EqualFold(state, g.State) })
	consumes := g.Error != "" || slices.ContainsFunc(g.Topics, func(t groups.TopicLag) bool { return slices.Contains(topics, t.Topic) })
	return (len(states) == 0 || inState) && (len(topics) == 0 || consumes)
}

func summaryTable(groups []groups.Summary) [][]string {
	rows := [][]string{{"GROUP", "COORDINATOR", "STATE", "PROTOCOL TYPE", "TYPE", "MEMBERS", "LAG", "TOPICS"}}
	for _, g := range groups {
		members, lag := strconv.Itoa(g.Members), lagText(g.TotalLag, g.LagIncomplete)
		if g.Error != "" {
			members, lag = "-", "-"
		}
		var topics []string
		for _, t := range g.Topics {
			topics = append(topics, t.Topic)
		}
		rows = append(rows, []string{g.Name, strconv.Itoa(int(g.Coordinator)), g.State, output.OrDash(g.ProtocolType), output.OrDash(g.GroupType), members, lag,
			output.OrDash(output.AbbreviateList(topics))})
	}
	return rows
}

// lagText formats a total lag, and marks it if it is only a lower bound.
func lagText(lag int64, incomplete bool) string {
	if incomplete {
		return ">=" + output.Decimal(lag)
	}
	return output.Decimal(lag)
}

func warnOfIncompleteLag(cmd *cobra.Command, groups []groups.Summary) {
	var names, undescribed []string
	var cause string
	for _, g := range groups {
		if g.Error != "" {
			undescribed, cause = append(undescribed, g.Name), cmp.Or(cause, g.Error)
		} else if g.LagIncomplete {
			names = append(names, g.Name)
		}
	}
	if len(undescribed) > 0 {
		output.Fprintf(cmd.ErrOrStderr(), "warning: the members and lag of %s are unknown, such as %s: %s\n",
			output.Count(len(undescribed), "group"), undescribed[0], cause)
	}
	if len(names) > 0 {
		output.Fprintf(cmd.ErrOrStderr(), "warning: the lag of %s is incomplete (%s): `kvorum group describe GROUP` shows the cause\n",
			output.Count(len(names), "group"), output.AbbreviateList(names))
	}
}
