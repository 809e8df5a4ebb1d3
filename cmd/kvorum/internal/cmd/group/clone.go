package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/clone"
	"kvorum/admin/groups"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

// cloneFlags holds the flags of `kvorum group clone`.
type cloneFlags struct {
	to     connect.TargetFlags
	topics []string
	dryRun bool
	out    output.Printer
}

func cloneCommand(flags *connect.BrokerFlags) *cobra.Command {
	var f cloneFlags
	cmd := &cobra.Command{
		Use: "clone GROUP [COPY]", Short: "Copy a group's committed offsets to another group or cluster", Args: cobra.RangeArgs(1, 2),
		Long: "Copy the committed offsets of GROUP to the group COPY, which must have no members. In another\n" +
			"cluster, COPY defaults to the same name.\n\n" +
			"Offsets differ between a topic and its copy, so the command translates them. It searches the copy\n" +
			"for the next record that GROUP would consume (FOUND BY record). If the copy does not contain that\n" +
			"record, it searches by timestamp, and some records may be consumed again.\n\n" +
			"If the copy of a topic has a different name, map it with --topics orders=orders-test.",
		Example: "  kvorum group clone billing billing-test --dry-run\n  kvorum group clone billing --to-profile staging\n" +
			"  kvorum group clone billing billing-test --topics orders=orders-test",
		RunE: func(cmd *cobra.Command, names []string) error {
			topics, err := f.copies()
			if err != nil {
				return err
			}
			return f.to.WithClusters(cmd, flags, names, func(ctx context.Context, from, to *admin.Cluster) error {
				return f.run(ctx, cmd, from, to, names, topics)
			})
		},
	}
	f.to.Add(cmd)
	cmd.Flags().StringSliceVar(&f.topics, "topics", nil, "comma-separated TOPIC or TOPIC=COPY (default: all topics with committed offsets)")
	cli.AddDryRun(cmd, &f.dryRun)
	f.out.Add(cmd)
	cli.AddYes(cmd, nil)
	return cmd
}

// copies parses --topics. It returns nil for all topics.
func (f *cloneFlags) copies() (map[string]string, error) {
	if f.topics == nil {
		return nil, nil
	}
	copies, taken := map[string]string{}, map[string]bool{}
	for _, word := range f.topics {
		topic, copied, other := strings.Cut(word, "=")
		if !other {
			copied = topic
		}
		if topic == "" || copied == "" {
			return nil, exit.UsageError(fmt.Sprintf("invalid --topics value %q: expected TOPIC or TOPIC=COPY", word))
		}
		if taken[copied] {
			return nil, exit.UsageError(fmt.Sprintf("--topics maps two topics to %s", copied))
		}
		copies[topic], taken[copied] = copied, true
	}
	return copies, nil
}

func (f *cloneFlags) run(ctx context.Context, cmd *cobra.Command, from, to *admin.Cluster, names []string, topics map[string]string) error {
	name := names[len(names)-1]
	plan, missing := clone.PlanGroup(ctx, from, names[0], to, name, topics)
	if len(plan) == 0 {
		return missing
	}
	rows := [][]string{{"TOPIC", "PARTITION", "COMMITTED", "OLD", "NEW", "FOUND BY"}}
	for _, o := range plan {
		rows = append(rows, []string{o.Topic, strconv.Itoa(int(o.Partition)), output.NumberOrDash(o.Committed), output.NumberOrDash(o.Old),
			output.NumberOrDash(o.New), string(o.FoundBy)})
	}
	if !f.dryRun {
		seeks := make([]groups.Seek, len(plan))
		for i := range plan {
			seeks[i] = plan[i].Seek
		}
		if slices.ContainsFunc(seeks, func(s groups.Seek) bool { return s.Old >= 0 }) {
			if err := cli.ConfirmPlan(ctx, cmd, to, rows, "Overwrite the committed offsets of group "+name); err != nil {
				return err
			}
		}
		if err := groups.ResetOffsets(ctx, to, name, seeks); err != nil {
			return err
		}
	}
	return errors.Join(f.out.Print(cmd, plan, rows), missing)
}
