package partitions

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/failure"
	"kvorum/admin/reassign"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

const electHelp = "Run a preferred leader election, which moves leadership to the first replica of each partition if\n" +
	"that replica is in the ISR.\n\n" +
	"With --unclean, run an unclean leader election for offline partitions instead of waiting for\n" +
	"replicas that may hold more records. Acknowledged records that only unreachable replicas hold are\n" +
	"lost. First start every broker that `kvorum cluster health` lists, and use --unclean only for\n" +
	"brokers that cannot return. --dry-run lists the candidates and the replicas that would be given up.\n\n" +
	"kvorum controllers compare the logs of the reachable replicas and elect the best one. They elect an\n" +
	"empty replica only if no reachable replica has data. Logs are not compared if the controllers or one\n" +
	"of the partition's brokers run Apache Kafka or an earlier release, or if\n" +
	"unclean.recovery.manager.enabled=false. The new leader may then be behind or empty."

func electCommand(flags *connect.BrokerFlags) *cobra.Command {
	var topics []string
	var unclean, dryRun bool
	var out output.Printer
	cmd := &cobra.Command{
		Use: "elect", Short: "Run a preferred or unclean leader election", Args: cobra.NoArgs, Long: electHelp,
		Example: "  kvorum partitions elect --dry-run\n  kvorum partitions elect --topics orders\n" +
			"  kvorum partitions elect --unclean --topics orders --dry-run",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if unclean && len(topics) == 0 && !dryRun {
				return exit.UsageError("--unclean can lose records, so it requires --topics")
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				plan, err := reassign.PlanElect(ctx, c, topics, unclean)
				if err != nil {
					return err
				}
				described := []reassign.UncleanElection{}
				if unclean && len(plan) > 0 {
					if described, err = reassign.DescribeUnclean(ctx, c, plan); err != nil {
						return err
					}
					rows, _ := uncleanTable(described)
					if err := cli.ConfirmPlan(ctx, cmd, c, rows, "Elect unclean leaders, which can lose acknowledged records,"); err != nil {
						return err
					}
				}
				failed := failure.Failures{}
				hasFailed := func(e reassign.Election) bool { return failed[output.PartitionName(e.Topic, e.Partition)] != nil }
				if !dryRun && len(plan) > 0 {
					if err = reassign.Elect(ctx, c, plan, unclean); err != nil && !errors.As(err, &failed) {
						return err
					}
					if plan = slices.DeleteFunc(plan, hasFailed); len(plan) == 0 {
						return err
					}
				}
				if unclean {
					described = slices.DeleteFunc(described, func(e reassign.UncleanElection) bool { return hasFailed(e.Election) })
					return errors.Join(showUncleanElections(cmd, &out, described, dryRun), err)
				}
				return errors.Join(showElections(cmd, &out, plan, dryRun), err)
			})
		},
	}
	cmd.Flags().StringSliceVar(&topics, "topics", nil, "comma-separated topics (default: all)")
	cmd.Flags().BoolVar(&unclean, "unclean", false,
		"run an unclean leader election for offline partitions, giving up their unreachable replicas; may lose records")
	cli.AddDryRun(cmd, &dryRun)
	out.Add(cmd)
	cli.AddYes(cmd, nil)
	return cmd
}

func electionRow(e reassign.Election) []string {
	return []string{output.PartitionName(e.Topic, e.Partition), output.NumberOrDash(int64(e.Leader)), strconv.Itoa(int(e.Preferred))}
}

func showElections(cmd *cobra.Command, out *output.Printer, plan []reassign.Election, dryRun bool) error {
	rows := [][]string{{"PARTITION", "OLD LEADER", "NEW LEADER"}}
	for _, e := range plan {
		rows = append(rows, electionRow(e))
	}
	if err := out.PrintOr(cmd, "no leader would change", plan, rows); err != nil || len(plan) == 0 || !out.IsTable() {
		return err
	}
	output.Fprintln(cmd.OutOrStdout())
	return output.ReportResult(cmd, dryRun, "elect the preferred leader", "preferred leader elected", []string{output.PartitionCount(len(plan))})
}

// uncleanTable returns the table of a plan, and the number of partitions without a candidate.
func uncleanTable(plan []reassign.UncleanElection) (rows [][]string, impossible int) {
	rows = [][]string{{"PARTITION", "LEADER", "PREFERRED", "CANDIDATES", "GIVEN UP"}}
	for _, e := range plan {
		givenUp := e.Unreachable
		if len(e.Candidates) == 0 {
			givenUp, impossible = nil, impossible+1
		}
		rows = append(rows, append(electionRow(e.Election), output.IDs(e.Candidates), output.IDs(givenUp)))
	}
	return rows, impossible
}

func showUncleanElections(cmd *cobra.Command, out *output.Printer, plan []reassign.UncleanElection, dryRun bool) error {
	rows, impossible := uncleanTable(plan)
	if err := out.PrintOr(cmd, "no leader would change", plan, rows); err != nil || len(plan) == 0 || !out.IsTable() {
		return err
	}
	if impossible > 0 {
		output.Fprintf(cmd.OutOrStdout(), "\n%s: no replica is reachable, so no leader can be elected\n", output.PartitionCount(impossible))
	}
	if impossible == len(plan) {
		return nil
	}
	output.Fprintln(cmd.OutOrStdout())
	if err := output.ReportResult(cmd, dryRun, "elect a new leader", "new leader elected", []string{output.PartitionCount(len(plan) - impossible)}); err != nil {
		return err
	}
	_, err := output.Fprintln(cmd.OutOrStdout(), "The controller elects one of the candidates (the best log, if it can compare them). "+
		"Acknowledged records that the new leader lacks are lost, including all that only the given-up replicas hold.")
	return err
}
