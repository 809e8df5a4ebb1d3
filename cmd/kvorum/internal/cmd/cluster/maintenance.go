package cluster

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/cluster"
	"kvorum/admin/health"
	"kvorum/admin/reassign"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/config"
	"kvorum/internal/clock"
)

func maintenanceCommand(flags *connect.BrokerFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "maintenance", Short: "Drain leadership from a broker for maintenance or a rolling restart", Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
		Long: "Drain partition leadership from a broker for maintenance or a rolling restart, and restore it\n" +
			"afterwards.\n\n" +
			"Maintenance mode moves the broker to the end of the replica list of each of its partitions and\n" +
			"elects other leaders. No data is copied. The broker keeps replicating as a follower and can be\n" +
			"stopped and restarted. It does not lead a partition as long as another replica is in sync.\n\n" +
			"A topic created during maintenance can have the broker as its preferred leader; the status command\n" +
			"reports this, and running start again corrects it. `kvorum partitions balance` also assigns\n" +
			"leadership to the broker again.\n\n" +
			"If the cluster has a balancer, start also stores a maintenance mark. The balancer then starts no\n" +
			"moves until stop removes the mark.",
	}
	cmd.AddCommand(maintenanceChange(flags, true), maintenanceChange(flags, false), maintenanceStatus(flags))
	return cmd
}

// addLocalBrokerFlag is like addRequiredBrokerFlag, but the flag defaults to the ID of the local node. This is for commands in a broker's
// container, where the ID cannot always be substituted into the command line. If the flag is optional and no ID is known, broker is negative.
func addLocalBrokerFlag(cmd *cobra.Command, broker *int32, required bool) {
	cmd.Flags().Int32Var(broker, "broker", -1, "broker ID (default: the node.id of --as-node, or $"+nodeVariable+")")
	cmd.PersistentPreRunE = func(*cobra.Command, []string) error { // Cobra checks the required flags after this hook.
		if cmd.Flags().Changed("broker") || showsAll(cmd) {
			return nil
		}
		if !cmd.Flags().Changed(connect.AsNodeFlag) {
			if id, err := strconv.ParseInt(env.Of(cmd).Get(nodeVariable), 10, 32); err == nil {
				*broker = int32(id)
				delete(cmd.Flag("broker").Annotations, cobra.BashCompOneRequiredFlag) // The flag is no longer required.
			}
			return nil
		}
		cfg, err := connect.LocalNode(cmd)
		if err != nil {
			return err
		}
		return cmd.Flags().Set("broker", strconv.Itoa(int(cfg.ID)))
	}
	if required {
		cli.Must(cmd.MarkFlagRequired("broker"))
	}
}

// showsAll reports whether --all is true. Only the status command has that flag.
func showsAll(cmd *cobra.Command) bool {
	all, _ := cmd.Flags().GetBool("all")
	return all
}

// nodeVariable is the environment variable that holds a container's node ID.
var nodeVariable = config.Variable("node.id")

// addRequiredBrokerFlag adds the required --broker flag to cmd.
func addRequiredBrokerFlag(cmd *cobra.Command, broker *int32) {
	cmd.Flags().Int32Var(broker, "broker", -1, "broker ID")
	cli.Must(cmd.MarkFlagRequired("broker"))
}

func maintenanceChange(flags *connect.BrokerFlags, start bool) *cobra.Command {
	var broker int32
	var dryRun, whenHealthy bool
	var out output.Printer
	cmd := &cobra.Command{
		Use: "start", Short: "Move partition leadership off a broker", Args: cobra.NoArgs,
		Long: "Move partition leadership off a broker. The command moves the broker to the end of each replica\n" +
			"list, runs a preferred leader election, and waits until the broker leads no partition that another\n" +
			"replica could lead.\n\n" +
			"Exits with status 2 if the broker still leads partitions, or if stopping it would make partitions go\n" +
			"offline or reject acks=all writes. The output lists those partitions. The broker then stays in\n" +
			"maintenance mode until you run `kvorum cluster maintenance stop`.\n\n" +
			"With --dry-run, the command lists the same partitions but exits with status 0.",
		Example: "  kvorum cluster maintenance start --broker 3 --dry-run\n  kvorum cluster maintenance start --broker 3 && systemctl restart kvorum",
	}
	if !start {
		cmd.Use, cmd.Short = "stop", "Restore a broker's share of partition leadership"
		cmd.Long = "Make the broker the preferred leader for its share of partitions again, and elect it for those where\n" +
			"it is in the ISR. For the other partitions, auto.leader.rebalance.enable or\n" +
			"`kvorum partitions elect` moves leadership later.\n\n" +
			"With --when-healthy, the command first runs the checks of `kvorum cluster health`. If a controller\n" +
			"or a replica is down, behind or failing, it changes nothing and exits with status 2. In a rolling\n" +
			"restart, repeat the command until it succeeds before you restart the next broker. Other findings,\n" +
			"such as an unreachable bucket, are ignored, because they do not make a restart unsafe."
		cmd.Example = "  kvorum cluster maintenance stop --broker 3 --dry-run\n  kvorum cluster maintenance stop --broker 3\n" +
			"  kvorum cluster maintenance stop --broker 3 --when-healthy"
		cmd.Flags().BoolVar(&whenHealthy, "when-healthy", false, "change nothing unless all controllers and replicas are in sync")
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
			if whenHealthy {
				if err := checkRedundancy(ctx, c); err != nil {
					return err
				}
			}
			m, err := reassign.PlanMaintenance(ctx, c, broker, start)
			switch {
			case err != nil || dryRun:
			case start:
				m, err = startMaintenance(ctx, cmd, c, m, flags.Timeout)
			default:
				m, err = stopMaintenance(ctx, cmd, c, m, flags.Timeout)
			}
			if err != nil {
				return err
			}
			if m.Live, err = cluster.Responds(ctx, c, broker); err != nil {
				return err
			}
			return showMaintenance(cmd, &out, m, start && !dryRun, dryRun)
		})
	}
	addLocalBrokerFlag(cmd, &broker, true)
	cli.AddDryRun(cmd, &dryRun)
	out.Add(cmd)
	return cmd
}

// checkRedundancy returns an error that lists the reasons why the next node must not restart yet, or nil if there are none.
func checkRedundancy(ctx context.Context, c *admin.Cluster) error {
	h, err := health.Check(ctx, c)
	if err != nil {
		return err
	}
	var wrong []string
	for _, f := range health.RestartBlockers(h) {
		wrong = append(wrong, headline(&f))
	}
	if len(wrong) == 0 {
		return nil
	}
	return exit.UnhealthyError("no changes made because the cluster is not healthy: " + strings.Join(wrong, "; ") + " (run `kvorum cluster health` for details)")
}

func maintenanceStatus(flags *connect.BrokerFlags) *cobra.Command {
	var broker int32
	var out output.Printer
	cmd := &cobra.Command{
		Use: "status", Short: "Show which brokers are drained, or check whether one can be stopped safely", Args: cobra.NoArgs,
		Long: "With --broker, check whether a broker can be stopped safely. The command exits with status 2 if the\n" +
			"broker is the leader or preferred leader of a partition, or if stopping it would make partitions go\n" +
			"offline or reject acks=all writes.\n\n" +
			"Without a broker ID, show all brokers and exit with status 0. Each row assumes that the other brokers\n" +
			"keep running.\n\n" +
			"The check covers only the topics that the principal may describe.",
		Example: "  kvorum cluster maintenance status\n  kvorum cluster maintenance status --broker 3\n  kvorum cluster maintenance status --all -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				if showsAll(cmd) || broker < 0 && !cmd.Flags().Changed("broker") {
					return showAllMaintenance(ctx, cmd, c, &out)
				}
				m, err := reassign.PlanMaintenance(ctx, c, broker, true)
				if err != nil {
					return err
				}
				if m.Live, err = cluster.Responds(ctx, c, broker); err != nil {
					return err
				}
				return showMaintenance(cmd, &out, m, true, true)
			})
		},
	}
	addLocalBrokerFlag(cmd, &broker, false)
	cmd.Flags().Bool("all", false, "show all brokers, even if a local broker ID is known")
	cmd.MarkFlagsMutuallyExclusive("all", "broker")
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

// pollInterval is the interval between polls. Polling is necessary because the broker that responds may not have applied the change yet.
const pollInterval = 100 * time.Millisecond

// executeMaintenance reorders replicas and elects leaders until nothing is left to do or maxWait has elapsed. The result describes any remaining work.
func executeMaintenance(
	ctx context.Context, cmd *cobra.Command, c *admin.Cluster, m *reassign.Maintenance, start bool, maxWait time.Duration,
) (*reassign.Maintenance, error) {
	p := output.NewProgress(cmd)
	defer p.End()
	created, planned := m.Reordered, map[string]bool{}
	for _, r := range created {
		planned[output.PartitionName(r.Topic, r.Partition)] = true
	}
	err := reassign.Reorder(ctx, c, m, func(done int) {
		p.Update("%s %d of %d partitions reordered", output.ProgressBar(done, len(created)), done, len(created))
	})
	if err != nil {
		return nil, err
	}
	for deadline := time.Now().Add(maxWait); ; {
		held, failed := reassign.ElectFor(ctx, c, m.Broker, !start)
		if m, err = reassign.PlanMaintenance(ctx, c, m.Broker, start); err != nil {
			return nil, err
		}
		if !start { // The new plan can include partitions that the first one left out.
			m.Reordered = slices.DeleteFunc(m.Reordered, func(r reassign.Move) bool { return !planned[output.PartitionName(r.Topic, r.Partition)] })
		}
		done := held == 0 && failed == nil && len(m.Reordered) == 0 && (!start || m.Leads <= len(m.Alone))
		if done || time.Now().After(deadline) {
			m.Reordered = created
			return m, failed
		}
		p.Update("%d leaders to move, broker %d leads %d partitions", held, m.Broker, m.Leads)
		if !clock.Sleep(ctx, pollInterval) {
			return nil, fmt.Errorf("%d leaders have not been moved: %w", held, ctx.Err())
		}
	}
}

// showMaintenance prints m. If check is true, it returns an exit.UnhealthyError if the broker cannot be stopped safely. planned is true if the reordering
// has not been executed.
func showMaintenance(cmd *cobra.Command, out *output.Printer, m *reassign.Maintenance, check, planned bool) error {
	heading := "REORDERED"
	if planned {
		heading = "TO REORDER"
	}
	rows := [][]string{{"BROKER", "LIVE", "REPLICAS", "LEADER OF", "PREFERRED LEADER OF", "OFFLINE IF STOPPED", "UNDER MIN ISR IF STOPPED", heading}}
	rows = append(rows, []string{strconv.Itoa(int(m.Broker)), strconv.FormatBool(m.Live), strconv.Itoa(m.Replicas),
		strconv.Itoa(m.Leads), strconv.Itoa(m.Preferred), output.OrDash(output.AbbreviateList(m.Alone)), output.OrDash(output.AbbreviateList(m.Short)),
		strconv.Itoa(len(m.Reordered))})
	if err := out.Print(cmd, m, rows); err != nil || !check {
		return err
	}
	return checkStoppable(m)
}

// checkStoppable returns an exit.UnhealthyError if the broker cannot be stopped safely.
func checkStoppable(m *reassign.Maintenance) error {
	switch {
	case len(m.Alone) > 0 && !m.Live:
		return exit.UnhealthyError(fmt.Sprintf("broker %d is not responding, and %s offline without it: start the broker (run `kvorum cluster health` for details)",
			m.Broker, output.CountWithVerb(len(m.Alone), "partition")))
	case len(m.Alone) > 0:
		return exit.UnhealthyError(fmt.Sprintf("%s would be offline without broker %d: add replicas (`kvorum partitions balance --topics TOPIC --replicas 3`), or "+
			"wait until another replica is in sync", output.Count(len(m.Alone), "partition"), m.Broker))
	case !m.Off():
		return exit.UnhealthyError(fmt.Sprintf("broker %d leads %s and is the preferred leader of %d: move leadership with `kvorum cluster maintenance start`",
			m.Broker, output.Count(m.Leads, "partition"), m.Preferred))
	case len(m.Short) > 0:
		return exit.UnhealthyError(fmt.Sprintf("%s would reject acks=all writes without broker %d: wait until the other replicas are in sync "+
			"(`kvorum cluster health`). If they are, raise the replication factor above min.insync.replicas (`kvorum partitions balance --topics TOPIC --replicas N`)",
			output.Count(len(m.Short), "partition"), m.Broker))
	}
	return nil
}
