package cluster

import (
	"context"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/balancing"
	"kvorum/admin/health"
	"kvorum/admin/scrub"
	"kvorum/cmd/kvorum/internal/advice"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

func healthCommand(flags *connect.BrokerFlags) *cobra.Command {
	var out output.Printer
	cmd := &cobra.Command{
		Use: "health", Short: "Check the health of controllers, brokers and partitions, and suggest fixes", Args: cobra.NoArgs,
		Long: "Check the health of the cluster and suggest a fix for each problem. The command checks:\n\n" +
			"  - that a controller is active, and how far the other controllers lag\n" +
			"  - that each broker responds, and its disk usage\n" +
			"  - for offline, under-min-ISR, at-min-ISR and under-replicated partitions\n" +
			"  - for problems that only a kvorum node itself can detect, such as a lost or corrupt log\n" +
			"  - for mirrors that have stopped or cannot reach their source\n\n" +
			"For offline partitions, it lists the replicas that the leader election is waiting for. Partitions\n" +
			"that are not led by their preferred replica are counted, but are not a problem.\n\n" +
			"It warns about overdue transactions, which block read_committed consumers, and about consumer groups\n" +
			"in a rebalance loop. It also warns 30 days before a node's TLS certificate or CA expires. For Apache\n" +
			"Kafka nodes, this covers only the certificates presented to this command. kvorum nodes also report\n" +
			"clock skew and outages of their external dependencies.\n\n" +
			"While all brokers are running, it also warns, without affecting the exit status, about topics with\n" +
			"a replication factor below 3 that could be higher, min.insync.replicas=1 with three or more replicas,\n" +
			"and brokers without partitions.\n\n" +
			"Advisories follow the warnings and do not affect the exit status either. They show the balancer's\n" +
			"plan in advise mode, a paused balancer, maintenance marks and decommissions in progress.\n\n" +
			"Exits with status 2 if the cluster is not healthy, or if a node refuses or fails to answer a check.\n" +
			"The principal needs DESCRIBE and DESCRIBE_CONFIGS on the cluster, and on the topics to check.",
		Example: "  kvorum cluster health\n  kvorum cluster health -o json\n  kvorum cluster health || send-alert",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				probe, unscrubbed := balancing.Probe(ctx, c), scrub.ProbeAge(ctx, c)
				defer unscrubbed()
				defer probe()
				h, err := health.Check(ctx, c)
				if err != nil {
					return err
				}
				addresses, err := flags.ProfileMetrics(cmd)
				if err != nil {
					return err
				}
				h.AddNodes(health.ClusterNodes(ctx, c, addresses, nodeQueryTimeout))
				for _, findings := range [][]health.Finding{h.Findings, h.Warnings} {
					advice.AddCommands(findings)
					for i := range findings {
						findings[i].Remedy = flags.AddToAdvice(cmd, findings[i].Remedy)
					}
				}
				advisories := advisoriesOf(probe())
				for i := range advisories {
					advisories[i].Remedy = flags.AddToAdvice(cmd, advisories[i].Remedy)
				}
				if !out.IsTable() {
					err = out.Print(cmd, struct {
						*health.Report
						Advisories []advisory `json:"advisories,omitempty"`
						Unscrubbed int        `json:"oldest_unscrubbed_hours,omitempty"`
					}{h, advisories, int(unscrubbed().Hours())}, nil)
				} else {
					showHealth(cmd, flags, h, int(unscrubbed().Hours()))
					showAdvisories(cmd.OutOrStdout(), advisories)
				}
				if err == nil && !h.Healthy {
					err = exit.UnhealthyError("the cluster is not healthy")
				}
				return err
			})
		},
	}
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func showHealth(cmd *cobra.Command, flags *connect.BrokerFlags, h *health.Report, unscrubbedHours int) {
	w := cmd.OutOrStdout()
	state, brokers := "healthy", "brokers"
	if !h.Healthy {
		state, brokers = "not healthy", "available brokers"
	}
	output.Fprintf(w, "%s: %s, %s %s\n", state, output.Count(h.Partitions, "partition"), brokers, output.IDs(h.Brokers))
	if unscrubbedHours > 0 {
		output.Fprintf(w, "oldest unscrubbed data: %s\n", output.Count(unscrubbedHours, "hour"))
	}
	for _, f := range groupFindings(h.Findings) {
		output.Fprintf(w, "\n%s: %s\n  action: %s\n  runbook: %s\n", headline(&f.Finding), f.Meaning, f.Remedy, f.Runbook)
		if len(f.Partitions) > 0 {
			output.Fprintf(w, "  %s\n", output.AbbreviateList(f.Partitions))
		}
		f.showReport(w)
	}
	for _, f := range groupFindings(h.Warnings) {
		output.Fprintf(w, "\nwarning: %s: %s\n  action: %s\n  runbook: %s\n", f.Problem, f.Meaning, f.Remedy, f.Runbook)
		if len(f.ReportedBy) > 0 && len(f.Partitions) > 0 {
			output.Fprintf(w, "  %s\n", output.AbbreviateList(f.Partitions))
		}
		f.showReport(w)
	}
	if h.NotPreferred > 0 {
		remedy := "resolve the problems above first"
		if h.Healthy {
			remedy = flags.AddToAdvice(cmd, "run a preferred leader election with `kvorum partitions elect`")
		}
		output.Fprintf(w, "\n%s not led by the preferred replica: %s\n", output.CountWithVerb(h.NotPreferred, "partition"), remedy)
		output.Fprintf(w, "  runbook: docs/operate/runbooks.md#leader-imbalance\n")
	}
}

func headline(f *health.Finding) string {
	if f.Of == health.OfPartitions {
		return output.CountWithVerb(len(f.Partitions), "partition") + " " + f.Problem
	}
	return f.Problem
}
