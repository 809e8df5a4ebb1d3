package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
)

// shownPartitions is how many partitions a table names for each problem; JSON has
// all of them.
const shownPartitions = 10

func clusterHealth(flags *brokerFlags) *cobra.Command {
	var out output
	cmd := &cobra.Command{
		Use: "health", Short: "Say what is wrong with controllers, brokers and partitions, and what to do", Args: cobra.NoArgs,
		Long: "Health asks whether a controller is active and how far the others are, asks each broker whether\n" +
			"it answers and how full its disks are, and looks at every partition: offline, under or at its\n" +
			"min.insync.replicas, or with replicas that are not in sync. It exits with 2 if something is\n" +
			"wrong. Leaders that are not the preferred ones are counted, but they are no fault. It warns of\n" +
			"transactions that should have ended, as readers of committed records stop there, and of groups that\n" +
			"rebalance in circles.\n\n" +
			"kvorum's nodes also report problems that only they can detect, such as a lost log. For offline\n" +
			"partitions, health names the replicas that the election waits for.\n\n" +
			"While all brokers run, it prints advisories that do not change the exit status: topics with one\n" +
			"replica on a cluster of several brokers, min.insync.replicas=1 with three or more replicas, and\n" +
			"brokers without partitions.\n\n" +
			"It warns 30 days before a certificate ends, of those that it is shown; with the addresses of\n" +
			"kvorum.metrics.listener in the profile, of those of all listeners and of the Raft port.",
		Example: "  kvorum cluster health\n  kvorum cluster health -o json\n  kvorum cluster health || page-somebody",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.cluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				h, err := c.Health(ctx)
				if err != nil {
					return err
				}
				asked, err := flags.ownMetrics(cmd)
				if err != nil {
					return err
				}
				h.AddNodes(c.Nodes(ctx, asked, nodePatience))
				for _, findings := range [][]admin.Finding{h.Findings, h.Warnings} {
					withCommands(findings)
					for i := range findings {
						findings[i].Remedy = flags.withConnection(cmd, findings[i].Remedy)
					}
				}
				if !out.table() {
					err = out.print(cmd, h, nil)
				} else {
					showHealth(cmd, flags, h)
				}
				if err == nil && !h.Healthy {
					err = unhealthyError("the cluster is not healthy")
				}
				return err
			})
		},
	}
	out.add(cmd)
	return cmd
}

// ownMetrics are the profile's, where it is the profile's cluster that is asked.
func (f *brokerFlags) ownMetrics(cmd *cobra.Command) ([]string, error) {
	a, err := f.settle(cmd)
	if err != nil || f.brokers+a.brokers != "" && a.profile == "" {
		return nil, err
	}
	p, err := chosenProfile(a.profile)
	return p.Metrics, err
}

func showHealth(cmd *cobra.Command, flags *brokerFlags, h *admin.Health) {
	w := cmd.OutOrStdout()
	state := "healthy"
	if !h.Healthy {
		state = "not healthy"
	}
	fmt.Fprintf(w, "%s: %s, brokers %s\n", state, count(h.Partitions, "partition"), ids(h.Brokers))
	for _, f := range h.Findings {
		fmt.Fprintf(w, "\n%s: %s\n  to do: %s\n", headline(&f), f.Meaning, f.Remedy)
		if len(f.Partitions) > 0 {
			fmt.Fprintf(w, "  %s\n", some(f.Partitions))
		}
		showReport(w, &f)
	}
	for _, f := range h.Warnings {
		fmt.Fprintf(w, "\nwarning: %s: %s\n  to do: %s\n", f.Problem, f.Meaning, f.Remedy)
		if f.Kind != "" && len(f.Partitions) > 0 {
			fmt.Fprintf(w, "  %s\n", some(f.Partitions))
		}
		showReport(w, &f)
	}
	if h.NotPreferred > 0 {
		remedy := "resolve the problems above first"
		if h.Healthy {
			remedy = flags.withConnection(cmd, "`kvorum partitions elect` changes that")
		}
		fmt.Fprintf(w, "\n%s not led by the preferred replica: %s\n", are(h.NotPreferred, "partition"), remedy)
	}
}

// showReport prints the origin of a finding that nodes reported themselves.
func showReport(w io.Writer, f *admin.Finding) {
	if f.OmittedPartitions > 0 {
		fmt.Fprintf(w, "  %s did not fit in the report\n", count(f.OmittedPartitions, "more partition"))
	}
	if len(f.ReportedBy) > 0 {
		fmt.Fprintf(w, "  reported by node %s\n", ids(f.ReportedBy))
	}
}

func headline(f *admin.Finding) string {
	if f.Of == admin.OfPartitions {
		return are(len(f.Partitions), "partition") + " " + f.Problem
	}
	return f.Problem
}

func some(names []string) string {
	if len(names) <= shownPartitions {
		return strings.Join(names, " ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shownPartitions], " "), len(names)-shownPartitions)
}

func ids(list []int32) string {
	text := make([]string, len(list))
	for i, id := range list {
		text[i] = strconv.Itoa(int(id))
	}
	return orDash(strings.Join(text, ","))
}
