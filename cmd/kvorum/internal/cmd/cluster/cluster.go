// Package cluster implements `kvorum cluster`, which reports the health of a cluster and manages its brokers, configs and features.
package cluster

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/balancing"
	"kvorum/admin/cluster"
	"kvorum/admin/health"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/protocol/balancer"
)

// Command returns the `kvorum cluster` command.
func Command() *cobra.Command {
	var flags connect.BrokerFlags
	cmd := &cobra.Command{
		Use: "cluster", Short: "Inspect and manage brokers, health, configs, log directories and features", Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
	}
	flags.Add(cmd)
	connect.AddAsNode(cmd.PersistentFlags())
	cmd.AddCommand(infoCommand(&flags), brokersCommand(&flags), healthCommand(&flags), configCommand(&flags), logDirsCommand(&flags),
		balancerCommand(&flags), maintenanceCommand(&flags), decommissionCommand(&flags), unregisterCommand(&flags), featuresCommand(&flags),
		restoreCommand(&flags), scrubCommand(&flags), lossesCommand(&flags))
	return cmd
}

func infoCommand(flags *connect.BrokerFlags) *cobra.Command {
	var out output.Printer
	var metrics []string
	cmd := &cobra.Command{
		Use: "info", Short: "Show a cluster overview: ID, brokers, features, counts and node status", Args: cobra.NoArgs,
		Long: "Show the cluster ID, brokers, feature levels, and topic and partition counts.\n\n" +
			"If the nodes' kvorum.metrics.listener addresses are known (from --metrics or the profile), the\n" +
			"command also shows each node, including controllers: whether it is reachable, live and ready, its\n" +
			"metadata log offset and lag, and its memory use (RSS).",
		Example: "  kvorum cluster info\n  kvorum cluster info -b broker1:9092 -o json\n  kvorum cluster info --metrics node1:9400,node2:9400,node3:9400",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				info, err := cluster.Describe(ctx, c)
				if err != nil {
					return err
				}
				addresses, err := flags.Metrics(cmd, metrics)
				if err != nil {
					return err
				}
				shown := struct {
					*cluster.Info
					Nodes []health.NodeState `json:"nodes,omitempty"`
				}{info, health.ClusterNodes(ctx, c, addresses, nodeQueryTimeout)}
				if out.IsTable() {
					output.Fprintf(cmd.OutOrStdout(), "cluster %s: %s, %s, %s, %s\n\n", info.ClusterID,
						output.Count(len(info.Brokers), "broker"), output.Count(info.Topics, "topic"), output.Count(info.Partitions, "partition"),
						output.Count(info.Replicas, "replica"))
				}
				features := [][]string{{"FEATURE", "LEVEL", "SUPPORTED"}}
				for _, f := range info.Features {
					features = append(features, []string{f.Name, strconv.Itoa(int(f.Level)), fmt.Sprintf("%d to %d", f.Min, f.Max)})
				}
				return out.PrintTables(cmd, shown, brokerRows(info.Brokers, nil), nodeRows(shown.Nodes), features)
			})
		},
	}
	cmd.Flags().StringSliceVar(&metrics, "metrics", nil,
		"comma-separated kvorum.metrics.listener addresses of the nodes, as HOST:PORT or https://HOST:PORT (default: from the profile)")
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

// nodeQueryTimeout is the timeout for querying one node. It is short so that an overview does not wait long for a node that is down.
const nodeQueryTimeout = 5 * time.Second

// nodeRows returns the table of nodes, or nil if no node was queried.
func nodeRows(nodes []health.NodeState) [][]string {
	if len(nodes) == 0 {
		return nil
	}
	rows := [][]string{{"NODE", "METRICS", "ROLES", "STATE", "METADATA", "LAG", "RSS", "UPTIME", "REASON"}}
	for _, n := range nodes {
		if !n.Reached {
			rows = append(rows, []string{"-", n.Address, "-", "unreachable", "-", "-", "-", "-", n.Error})
			continue
		}
		state := "ready"
		switch {
		case !n.Alive:
			state = "not alive"
		case !n.Ready:
			state = "not ready"
		case n.Active:
			state = "ready, active"
		}
		rows = append(rows, []string{strconv.Itoa(int(n.ID)), n.Address, strings.Join(n.Roles, ","), state, output.Decimal(int64(n.MetadataOffset)),
			output.Decimal(n.Behind),
			output.Bytes(n.ResidentBytes), (time.Duration(n.UpSeconds) * time.Second).String(), output.OrDash(strings.Join(n.Reasons, "; "))})
	}
	return rows
}

// brokerRows returns the table of brokers. status may be nil.
func brokerRows(brokers []cluster.BrokerInfo, status *balancer.Status) [][]string {
	rows := [][]string{{"BROKER", "HOST", "PORT", "RACK", "STATE", "LEADERS", "REPLICAS"}}
	for _, b := range brokers {
		rows = append(rows, []string{strconv.Itoa(int(b.ID)), b.Host, strconv.Itoa(int(b.Port)), output.OrDash(b.Rack),
			annotate(b.ID, status).describe(string(b.State)), strconv.Itoa(b.Leaders), strconv.Itoa(b.Replicas)})
	}
	return rows
}

func brokersCommand(flags *connect.BrokerFlags) *cobra.Command {
	var out output.Printer
	cmd := &cobra.Command{
		Use: "brokers", Short: "List brokers with their state, leader count and replica count", Args: cobra.NoArgs,
		Long: "List all registered brokers and check whether each one responds. The states are:\n\n" +
			"  up         The broker responds.\n" +
			"  no answer  The broker does not respond, but the controller has not fenced it yet.\n" +
			"  fenced     The broker responds but cannot lead. It is starting or waiting for a controller.\n" +
			"  down       The broker is fenced and does not respond.\n\n" +
			"The state also shows if the balancer is decommissioning the broker, or is waiting for the end of its\n" +
			"maintenance.",
		Example: "  kvorum cluster brokers\n  kvorum cluster brokers -o yaml",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				probe := balancing.Probe(ctx, c)
				info, err := cluster.Describe(ctx, c)
				status := probe()
				if err != nil {
					return err
				}
				type annotated struct {
					cluster.BrokerInfo
					brokerMarks
				}
				shown := make([]annotated, len(info.Brokers))
				for i, b := range info.Brokers {
					shown[i] = annotated{b, annotate(b.ID, status)}
				}
				return out.Print(cmd, shown, brokerRows(info.Brokers, status))
			})
		},
	}
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func unregisterCommand(flags *connect.BrokerFlags) *cobra.Command {
	var broker int32
	var dryRun bool
	cmd := &cobra.Command{
		Use: "unregister", Short: "Unregister a stopped broker that has no replicas", Args: cobra.NoArgs,
		Long: "Unregister a broker. The broker must be stopped and must have no replicas. A broker with the same ID\n" +
			"can register again at any time.\n\n" +
			"To move a broker's replicas and then unregister it, use `kvorum cluster decommission`.",
		Example: "  kvorum cluster unregister --broker 7 --dry-run\n  kvorum cluster unregister --broker 7",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				if cli.Prompts(cmd) { // Check the preconditions before asking.
					if err := cluster.Unregister(ctx, c, broker, true); err != nil {
						return err
					}
				}
				if err := cli.ConfirmOnCluster(ctx, cmd, c, fmt.Sprintf("Unregister broker %d", broker)); err != nil {
					return err
				}
				if err := cluster.Unregister(ctx, c, broker, dryRun); err != nil {
					return err
				}
				return output.ReportResult(cmd, dryRun, "unregister", "unregistered", []string{fmt.Sprintf("broker %d", broker)})
			})
		},
	}
	addRequiredBrokerFlag(cmd, &broker)
	cli.AddDryRun(cmd, &dryRun)
	cli.AddYes(cmd, nil)
	output.AddResults(cmd)
	return cmd
}

func logDirsCommand(flags *connect.BrokerFlags) *cobra.Command {
	var brokers []int32
	var topics bool
	var out output.Printer
	cmd := &cobra.Command{
		Use: "log-dirs", Short: "Show log directories and their disk usage", Args: cobra.NoArgs,
		Long: "Show the log directories of each broker and their disk usage. If a directory has stray logs, a\n" +
			"second table shows their number and size; `kvorum partitions strays` lists and deletes them.\n\n" +
			"Exits with status 2, after printing the results, if a broker does not respond or a log directory has\n" +
			"failed.",
		Example: "  kvorum cluster log-dirs\n  kvorum cluster log-dirs --of 1,2 --topics",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				dirs, err := cluster.LogDirs(ctx, c, brokers)
				if err != nil {
					return err
				}
				missing := 0
				rows := [][]string{{"BROKER", "DIRECTORY", "PARTITIONS", "SIZE", "DISK FREE", "DISK TOTAL", "ERROR"}}
				each := [][]string{{"BROKER", "DIRECTORY", "TOPIC", "PARTITIONS", "SIZE", "FUTURE REPLICAS"}}
				strays := [][]string{{"BROKER", "DIRECTORY", "STRAY LOGS", "SIZE"}}
				for _, d := range dirs {
					id := strconv.Itoa(int(d.Broker))
					if d.Error != "" {
						missing++
					}
					dir := output.OrDash(d.Dir)
					if d.Cordoned {
						dir += " (cordoned)"
					}
					rows = append(rows, []string{id, dir, strconv.Itoa(d.Partitions), output.Bytes(d.Bytes),
						output.Bytes(d.UsableBytes), output.Bytes(d.TotalBytes), output.OrDash(d.Error)})
					if d.StrayLogs > 0 {
						strays = append(strays, []string{id, d.Dir, strconv.Itoa(d.StrayLogs), output.Bytes(d.StrayBytes)})
					}
					for _, t := range d.Topics {
						each = append(each, []string{id, d.Dir, t.Topic, strconv.Itoa(t.Partitions), output.Bytes(t.Bytes), strconv.Itoa(t.Moving)})
					}
				}
				if !topics {
					each = nil
				}
				if len(strays) == 1 {
					strays = nil
				}
				if err := out.PrintTables(cmd, dirs, rows, strays, each); err != nil {
					return err
				}
				if missing > 0 {
					return exit.UnhealthyError("failed to describe some log directories: see the ERROR column")
				}
				return nil
			})
		},
	}
	cmd.Flags().Int32SliceVar(&brokers, "of", nil, "comma-separated broker IDs (default: all brokers)")
	cmd.Flags().BoolVar(&topics, "topics", false, "show disk usage per topic")
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}
