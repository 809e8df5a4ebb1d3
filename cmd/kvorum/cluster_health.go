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

// shownPartitions is the maximum number of partitions that text output lists per problem. JSON output lists all of them.
const shownPartitions = 10

func clusterHealth(flags *brokerFlags) *cobra.Command {
	var out output
	cmd := &cobra.Command{
		Use: "health", Short: "Check the health of controllers, brokers and partitions, and suggest fixes", Args: cobra.NoArgs,
		Long: "Check the health of the cluster and suggest a fix for each problem. The command checks:\n\n" +
			"  - that a controller is active, and how far the other controllers lag\n" +
			"  - that each broker responds, and its disk usage\n" +
			"  - for offline, under-min-ISR, at-min-ISR and under-replicated partitions\n" +
			"  - for problems that only a kvorum node itself can detect, such as a lost log\n\n" +
			"For offline partitions, it lists the replicas that the leader election is waiting for. Partitions\n" +
			"that are not led by their preferred replica are counted, but are not a problem.\n\n" +
			"It warns about overdue transactions, which block read_committed consumers, and about consumer groups\n" +
			"in a rebalance loop. It also warns 30 days before a TLS certificate expires. If the profile has the\n" +
			"nodes' kvorum.metrics.listener addresses, this covers all listeners and the Raft port. Otherwise it\n" +
			"covers only the certificates presented to this command.\n\n" +
			"While all brokers are running, it also warns, without affecting the exit status, about topics with\n" +
			"replication factor 1 in a multi-broker cluster, min.insync.replicas=1 with three or more replicas,\n" +
			"and brokers without partitions.\n\n" +
			"Exits with status 2 if the cluster is not healthy.",
		Example: "  kvorum cluster health\n  kvorum cluster health -o json\n  kvorum cluster health || send-alert",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.cluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				h, err := c.Health(ctx)
				if err != nil {
					return err
				}
				addresses, err := flags.profileMetrics(cmd)
				if err != nil {
					return err
				}
				h.AddNodes(c.Nodes(ctx, addresses, nodeQueryTimeout))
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

// profileMetrics returns the profile's metrics addresses if the command connects to the profile's cluster.
func (f *brokerFlags) profileMetrics(cmd *cobra.Command) ([]string, error) {
	a, err := f.resolve(cmd)
	if err != nil || f.brokers+a.brokers != "" && a.profile == "" {
		return nil, err
	}
	p, err := chosenProfile(a.profile)
	return p.Metrics, err
}

func showHealth(cmd *cobra.Command, flags *brokerFlags, h *admin.Health) {
	w := cmd.OutOrStdout()
	state, brokers := "healthy", "brokers"
	if !h.Healthy {
		state, brokers = "not healthy", "available brokers"
	}
	fprintf(w, "%s: %s, %s %s\n", state, count(h.Partitions, "partition"), brokers, ids(h.Brokers))
	for _, f := range h.Findings {
		fprintf(w, "\n%s: %s\n  action: %s\n", headline(&f), f.Meaning, f.Remedy)
		if len(f.Partitions) > 0 {
			fprintf(w, "  %s\n", abbreviateList(f.Partitions))
		}
		showReport(w, &f)
	}
	for _, f := range h.Warnings {
		fprintf(w, "\nwarning: %s: %s\n  action: %s\n", f.Problem, f.Meaning, f.Remedy)
		if f.Kind != "" && len(f.Partitions) > 0 {
			fprintf(w, "  %s\n", abbreviateList(f.Partitions))
		}
		showReport(w, &f)
	}
	if h.NotPreferred > 0 {
		remedy := "resolve the problems above first"
		if h.Healthy {
			remedy = flags.withConnection(cmd, "run a preferred leader election with `kvorum partitions elect`")
		}
		fprintf(w, "\n%s not led by the preferred replica: %s\n", countWithVerb(h.NotPreferred, "partition"), remedy)
	}
}

// showReport prints the origin of a finding that nodes reported themselves.
func showReport(w io.Writer, f *admin.Finding) {
	if f.OmittedPartitions > 0 {
		fprintf(w, "  %s did not fit in the report\n", count(f.OmittedPartitions, "more partition"))
	}
	if len(f.ReportedBy) > 0 {
		fprintf(w, "  reported by node %s\n", ids(f.ReportedBy))
	}
}

func headline(f *admin.Finding) string {
	if f.Of == admin.OfPartitions {
		return countWithVerb(len(f.Partitions), "partition") + " " + f.Problem
	}
	return f.Problem
}

func abbreviateList(names []string) string {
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
