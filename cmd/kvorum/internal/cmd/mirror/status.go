package mirror

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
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

// listed is one element of the output of `kvorum mirror list`.
type listed struct {
	Name string `json:"name"`
	mirror.Mirror
	TopicCount int             `json:"topic_count"`
	Summary    mirrors.Summary `json:"summary"`
}

func listCommand(flags *connect.BrokerFlags) *cobra.Command {
	var out output.Printer
	cmd := &cobra.Command{
		Use: "list", Short: "List mirrors with their state and lag", Args: cobra.NoArgs,
		Long:    "List mirrors. The command exits with status 2 if a mirror is not healthy.",
		Example: "  kvorum mirror list\n  kvorum mirror list -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				report, err := describe(ctx, cmd, c, "")
				if err != nil {
					return err
				}
				all, rows := []listed{}, [][]string{{"MIRROR", "SOURCE", "STATE", "TOPICS", "PARTITIONS", "LAG", "LAG TIME"}}
				var unhealthy []string
				for _, m := range report.Mirrors {
					all = append(all, listed{m.Name, m.Mirror, len(m.TopicStatuses), m.Summary})
					rows = append(rows, []string{
						m.Name, strings.Join(m.Source, ","), stateOf(&m), strconv.Itoa(len(m.TopicStatuses)), strconv.Itoa(m.Summary.Partitions),
						atLeast(m.Summary.LagRecords, m.Summary.Stale()), seconds(m.Summary.LagMs),
					})
					if !mirrors.Healthy(m.Summary.State) {
						unhealthy = append(unhealthy, m.Name)
					}
				}
				if err := out.PrintOr(cmd, "no mirrors found", all, rows); err != nil || len(unhealthy) == 0 {
					return err
				}
				return exit.UnhealthyError(fmt.Sprintf("not healthy: %s; run `kvorum mirror status %s`", cli.Named("mirror", unhealthy), unhealthy[0]))
			})
		},
	}
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

// describe is like mirrors.Describe, and warns of the brokers that did not respond.
func describe(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, name string) (*mirrors.Report, error) {
	report, err := mirrors.Describe(ctx, c, name)
	if err != nil {
		return nil, explain(name, err)
	}
	for _, gap := range report.Gaps {
		warnf(cmd, "%s", gap.Message)
	}
	return report, nil
}

// stateOf returns the state of a mirror, and distinguishes a failover from a promotion.
func stateOf(m *mirrors.Mirror) string {
	if m.Summary.State == mirrors.StatePromoted && slices.ContainsFunc(m.TopicStatuses, func(t mirrors.Topic) bool { return t.Failover }) {
		return "promoted (failover)"
	}
	return string(m.Summary.State)
}

// atLeast formats a figure that depends on the source's end offset. If that offset is stale, the figure is a lower bound.
func atLeast(n int64, stale bool) string {
	if stale && n >= 0 {
		return ">=" + output.Decimal(n)
	}
	return output.NumberOrDash(n)
}

// seconds formats a duration in milliseconds, or returns a dash if it is unknown.
func seconds(ms int64) string {
	switch {
	case ms < 0:
		return "-"
	case ms < time.Minute.Milliseconds():
		return strconv.FormatFloat(float64(ms)/1000, 'f', 1, 64) + "s"
	}
	return (time.Duration(ms) * time.Millisecond).Round(time.Second).String()
}

// status is the output of `kvorum mirror status`.
type status struct {
	mirrors.Mirror
	Problems []mirrors.Problem `json:"problems"`
	Gaps     []mirrors.Gap     `json:"gaps"`
}

func statusCommand(flags *connect.BrokerFlags) *cobra.Command {
	var selected topicsFlag
	var partitions bool
	var out output.Printer
	cmd := &cobra.Command{
		Use: "status MIRROR", Aliases: []string{"describe"}, Short: "Show a mirror's lag, states, groups and findings", Args: oneName,
		Long: "Show the state and the lag of a mirror's topics, its consumer groups and its findings. LAG is the\n" +
			"number of offsets that the source is known to be ahead. LAG TIME is the time since a partition last\n" +
			"had all records of the source, and also grows while the source is unreachable. --partitions shows\n" +
			"each partition, with its stop point after a promotion or a failover.\n\n" +
			"The command exits with status 2 if a partition is stopped, failing, still being sealed or not\n" +
			"reported by a leader, if the synchronization of topics and groups fails, or if the findings show that\n" +
			"topics, group offsets or ACLs are not copied. It prints the remedy for each problem.",
		Example: "  kvorum mirror status legacy\n  kvorum mirror status legacy --topics orders --partitions\n  kvorum mirror status legacy -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := selected.check(cmd); err != nil {
				return err
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				report, err := describe(ctx, cmd, c, args[0])
				if err != nil {
					return err
				}
				s := status{Mirror: report.Mirrors[0], Gaps: report.Gaps}
				if err := s.Restrict(selected); err != nil {
					return explain(s.Name, err)
				}
				s.Problems = s.Mirror.Problems(s.TopicStatuses)
				return s.print(cmd, &out, partitions)
			})
		},
	}
	selected.add(cmd)
	cmd.Flags().BoolVar(&partitions, "partitions", false, "show each partition")
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func (s *status) print(cmd *cobra.Command, out *output.Printer, partitions bool) error {
	tables := [][][]string{s.settingsRows(), s.topicRows()}
	if partitions {
		tables = append(tables, s.partitionRows())
	}
	if s.Sync != nil {
		tables = append(tables, groupRows(s.Sync.Groups), findingRows(s.Sync.Findings))
	}
	if err := out.PrintTables(cmd, s, tables...); err != nil {
		return err
	}
	if out.IsTable() {
		s.printRemedies(cmd)
	}
	if s.Summary.State == mirrors.StateIncomplete {
		return exit.UnhealthyError(fmt.Sprintf("mirror %s is incomplete: resolve its findings", s.Name))
	}
	if !mirrors.Healthy(s.Summary.State) {
		return exit.UnhealthyError(fmt.Sprintf("mirror %s is not healthy: its state is %s", s.Name, s.Summary.State))
	}
	return nil
}

func (s *status) printRemedies(cmd *cobra.Command) {
	printProblems(cmd.OutOrStdout(), s.Problems)
	if s.Sync != nil && slices.ContainsFunc(s.Sync.Findings, func(f mirror.Finding) bool { return f.Kind == mirror.ConfigPending }) {
		output.Fprintf(cmd.OutOrStdout(), "\nTo apply the pending configs, run `kvorum mirror resume %s --accept-configs`.\n", s.Name)
	}
}

func (s *status) settingsRows() [][]string {
	pattern := func(include, exclude string) string {
		if exclude != "" {
			return include + " except " + exclude
		}
		return output.OrDash(include)
	}
	limit := "unlimited"
	if s.BytesPerSecond > 0 {
		limit = output.Bytes(s.BytesPerSecond) + "/s"
	}
	topics := pattern(s.Topics, s.ExcludeTopics)
	if len(s.Only) > 0 {
		topics += ", limited to the reversed topics " + output.AbbreviateList(s.Only)
	}
	return [][]string{
		{"Mirror:", s.Name},
		{"State:", stateOf(&s.Mirror)},
		{"Source:", fmt.Sprintf("%s (cluster %s)", strings.Join(s.Source, ","), output.OrDash(s.SourceClusterID))},
		{"Topics:", topics},
		{"Groups:", pattern(s.Groups, s.ExcludeGroups)},
		{"ACLs:", map[bool]string{true: "copied", false: "not copied"}[s.ACLs]},
		{"Follow log start:", pattern(s.FollowLogStart, "")},
		{"Bandwidth:", limit},
		{"Synchronization:", s.synchronization()},
	}
}

func (s *status) synchronization() string {
	switch {
	case s.Ended:
		return "ended"
	case s.Reversing():
		return "paused by an unfinished reversal; repeat `kvorum mirror reverse` against the source"
	case s.Paused:
		return "paused"
	case s.Sync == nil:
		return "unknown, because the coordinator has not reported"
	case s.Sync.Error != "":
		return fmt.Sprintf("failing for %s on broker %d: %s", seconds(s.Sync.ErrorMs), s.Coordinator, s.Sync.Error)
	case s.Sync.SucceededMs == 0:
		return fmt.Sprintf("starting on broker %d", s.Coordinator)
	}
	return fmt.Sprintf("succeeded at %s on broker %d", output.UnixMillis(s.Sync.SucceededMs), s.Coordinator)
}

func (s *status) topicRows() [][]string {
	rows := [][]string{{"TOPIC", "STATE", "PARTITIONS", "LAG", "LAG TIME", "NOTE"}}
	for _, t := range s.TopicStatuses {
		note := "-"
		switch {
		case t.Phase == mirror.Promoted && t.Failover:
			note = "failed over at " + output.UnixMillis(t.SinceMs)
		case t.Phase == mirror.Promoted:
			note = "promoted at " + output.UnixMillis(t.SinceMs)
		case t.Summary.States[t.Summary.State] < t.Summary.Partitions:
			note = fmt.Sprintf("%d of %d partitions in this state", t.Summary.States[t.Summary.State], t.Summary.Partitions)
		case slices.ContainsFunc(t.Partitions, func(p mirrors.Partition) bool { return p.Throttled }):
			note = "throttled by the source"
		}
		rows = append(rows, []string{
			t.Name, string(t.Summary.State), strconv.Itoa(t.Summary.Partitions), atLeast(t.Summary.LagRecords, t.Summary.Stale()), seconds(t.Summary.LagMs), note,
		})
	}
	return rowsOrNone(rows)
}

func (s *status) partitionRows() [][]string {
	rows := [][]string{{"PARTITION", "LEADER", "STATE", "HIGH WATERMARK", "SOURCE END", "LAG", "LAG TIME", "STOP POINT"}}
	for _, t := range s.TopicStatuses {
		for _, p := range t.Partitions {
			sourceEnd, stop := p.SourceEndOffset, "-"
			if p.Stop != nil {
				sourceEnd, stop = p.Stop.SourceEndOffset, output.Offset(p.Stop.EndOffset)
			}
			rows = append(rows, []string{
				output.PartitionName(t.Name, int32(p.Partition)), output.NumberOrDash(int64(p.Leader)), string(p.State), output.Offset(p.HighWatermark),
				atLeast(int64(sourceEnd), mirrors.Stale(p.State)), atLeast(p.LagRecords, mirrors.Stale(p.State)), seconds(p.LagMs), stop,
			})
		}
	}
	return rowsOrNone(rows)
}

func groupRows(groups []mirror.Group) [][]string {
	rows := [][]string{{"GROUP", "AT THE SOURCE", "TOPICS", "OFFSETS"}}
	for _, g := range groups {
		offsets := "copied"
		if g.Skipped != "" {
			offsets = "skipped: " + g.Skipped
		} else if g.Clamped > 0 {
			offsets = fmt.Sprintf("copied, %d clamped to the mirrored log", g.Clamped)
		}
		rows = append(rows, []string{g.Name, map[bool]string{true: "active", false: "inactive"}[g.Active], output.AbbreviateList(g.Topics), offsets})
	}
	return rowsOrNone(rows)
}
