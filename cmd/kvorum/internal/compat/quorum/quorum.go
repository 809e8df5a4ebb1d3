// Package quorum implements kafka-metadata-quorum for `kvorum compat`.
package quorum

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/quorum"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/compat/java"
	"kvorum/cmd/kvorum/internal/compat/tool"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
	"kvorum/node"
)

// quorumTool implements kafka-metadata-quorum.sh (MetadataQuorumCommand). Its connection options can come before or after the subcommand.
type quorumTool struct {
	tool.Endpoints
	status, replication, humanReadable bool
}

// quorumReplica is one replica of the metadata log in a DescribeQuorum response.
type quorumReplica = kmsg.DescribeQuorumResponseTopicPartitionReplicaState

// Command returns the `kvorum compat kafka-metadata-quorum` command.
func Command() *cobra.Command {
	var t quorumTool
	const name = "kafka-metadata-quorum"
	cmd := &cobra.Command{Use: name, Short: "Describe and change the controller quorum (" + name + ".sh)", Args: cobra.NoArgs, RunE: cli.NeedSubcommand}
	describe := &cobra.Command{
		Use: "describe", Short: "Describe the metadata quorum", Args: cobra.NoArgs,
		Example: "  kvorum compat kafka-metadata-quorum describe --bootstrap-server 127.0.0.1:9092 --status\n" +
			"  kvorum compat kafka-metadata-quorum --bootstrap-controller 127.0.0.1:9093 describe --replication --human-readable",
		RunE: func(cmd *cobra.Command, _ []string) error { return t.describe(cmd.Context(), cmd) },
	}
	tool.Actions(describe, tool.Action{Selected: &t.status, Name: "status", Help: "show a summary of the quorum"},
		tool.Action{Selected: &t.replication, Name: "replication", Help: "show the replication state of each voter and observer"})
	describe.Flags().BoolVar(&t.humanReadable, "human-readable", false, "with --replication, show relative times instead of timestamps")
	cmd.PersistentFlags().StringVar(&t.Server, "bootstrap-server", "", "comma-separated broker addresses (HOST:PORT)")
	cmd.PersistentFlags().StringVar(&t.Controller, "bootstrap-controller", "", "comma-separated controller addresses (HOST:PORT)")
	cmd.PersistentFlags().StringVar(&t.CommandConfig, "command-config", "", tool.CommandConfigUsage)
	cli.AddVersionFlag(cmd, tool.Version)
	cmd.SetFlagErrorFunc(tool.FlagError(name, "kvorum quorum status"))
	cmd.AddCommand(describe, t.addController(), t.removeController())
	return cmd
}

// addController creates the add-controller subcommand. As in the Apache Kafka tool, --command-config is the server.properties file of the new
// controller.
func (t *quorumTool) addController() *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "add-controller", Short: "Add a running controller to the quorum as a voter", Args: cobra.NoArgs,
		Example: "  kvorum compat kafka-metadata-quorum add-controller --bootstrap-controller 127.0.0.1:9093 --command-config server.properties",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if t.CommandConfig == "" {
				return exit.UsageError("You must supply the configuration file of the controller you are adding when using add-controller.")
			}
			change, endpoints, err := controllerOf(env.Of(cmd), t.CommandConfig)
			if err != nil {
				return err
			}
			did := "DRY RUN of adding"
			if !dryRun {
				did = "Added"
				if err := t.change(cmd.Context(), change); err != nil {
					return err
				}
			}
			_, err = output.Fprintf(cmd.OutOrStdout(), "%s controller %d with directory id %s and endpoints: %s\n", did, change.NodeID,
				change.DirectoryID, strings.Join(endpoints, ", "))
			return err
		},
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show what would be done without doing it")
	return cmd
}

// controllerOf reads a controller's identity and endpoints from its server.properties file and metadata directory.
func controllerOf(vars env.Vars, file string) (change *quorum.VoterChange, endpoints []string, err error) {
	cfg, err := configfile.ReadNode(vars, file)
	if err != nil {
		return nil, nil, err
	}
	if !cfg.Controller {
		return nil, nil, fmt.Errorf("%s is of no controller: process.roles does not name that role", file)
	}
	meta, err := nodedir.ReadMeta(cfg.MetadataLogDir)
	if err != nil {
		return nil, nil, err
	}
	change = &quorum.VoterChange{Add: true, ClusterID: meta.ClusterID, NodeID: meta.NodeID, DirectoryID: meta.DirectoryID}
	for _, l := range cfg.Listeners {
		host, err := node.AdvertisedHost(l)
		if err != nil {
			return nil, nil, err
		}
		change.Endpoints = append(change.Endpoints, kafka.Endpoint{Listener: l.Name, Host: host, Port: l.Advertised.Port})
		endpoints = append(endpoints, l.Name+"://"+kafka.HostPort(host, l.Advertised.Port))
	}
	return change, endpoints, nil
}

func (t *quorumTool) removeController() *cobra.Command {
	var id int32
	var directory string
	var dryRun, unregister bool
	cmd := &cobra.Command{
		Use: "remove-controller", Short: "Remove a controller from the voters of the quorum", Args: cobra.NoArgs,
		Example: "  kvorum compat kafka-metadata-quorum remove-controller --bootstrap-controller 127.0.0.1:9093 \\\n" +
			"    --controller-id 3 --controller-directory-id DIRECTORY-ID",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if id < 0 {
				return fmt.Errorf("Invalid negative --controller-id: %d", id)
			}
			parsed, err := kafka.ParseUUID(directory)
			if err != nil {
				return fmt.Errorf("Failed to parse --controller-directory-id: %w", err)
			}
			gone := &quorum.VoterChange{NodeID: kafka.NodeID(id), DirectoryID: parsed}
			if unregister {
				return t.unregister(cmd, gone, dryRun)
			}
			did := "DRY RUN of removing "
			if !dryRun {
				did = "Removed "
				if err := t.change(cmd.Context(), gone); err != nil {
					return err
				}
			}
			_, err = output.Fprintf(cmd.OutOrStdout(), "%s KRaft controller %d with directory id %s\n", did, id, parsed)
			return err
		},
	}
	flags := cmd.Flags()
	flags.Int32VarP(&id, "controller-id", "i", 0, "node ID of the controller")
	flags.StringVarP(&directory, "controller-directory-id", "d", "", "directory ID of the controller")
	flags.BoolVar(&dryRun, "dry-run", false, "show what would be done without doing it")
	flags.BoolVar(&unregister, "unregister", false, "also unregister the controller from the cluster (Kafka 4.4)")
	cli.Must(cmd.MarkFlagRequired("controller-id"))
	cli.Must(cmd.MarkFlagRequired("controller-directory-id"))
	return cmd
}

// unregister removes a voter and then unregisters the controller. The output matches the Kafka 4.4 tool, which prints one space fewer than 4.3. If
// unregistering fails, the voter stays removed.
func (t *quorumTool) unregister(cmd *cobra.Command, gone *quorum.VoterChange, dryRun bool) error {
	out, removed, unregistered := cmd.OutOrStdout(), "Removed", "Unregistered"
	how := fmt.Sprintf("To unregister the controller from the cluster, run `kafka-cluster.sh unregister-controller --id %d`.", gone.NodeID)
	if dryRun {
		removed, unregistered = "DRY RUN of removing", "DRY RUN of unregistering"
	} else if err := t.change(cmd.Context(), gone); errors.Is(err, kerr.VoterNotFound) || errors.Is(err, kerr.UnsupportedVersion) {
		return fmt.Errorf("Failed to remove KRaft voter %d: %w. %s", gone.NodeID, err, how)
	} else if err != nil {
		return err
	}
	if _, err := output.Fprintf(out, "%s KRaft controller %d with directory id %s\n", removed, gone.NodeID, gone.DirectoryID); err != nil {
		return err
	}
	if !dryRun {
		access, err := t.Access(env.Of(cmd))
		if err == nil {
			ctx, cancel := context.WithTimeout(cmd.Context(), tool.Timeout)
			defer cancel()
			err = quorum.UnregisterController(ctx, access, gone.NodeID, t.Controller != "")
		}
		if err != nil {
			return fmt.Errorf("Failed to unregister controller %d: %w. %s", gone.NodeID, err, how)
		}
	}
	_, err := output.Fprintf(out, "%s KRaft controller %d\n", unregistered, gone.NodeID)
	return err
}

// change sends a voter change to the quorum.
func (t *quorumTool) change(ctx context.Context, change *quorum.VoterChange) error {
	access, err := t.Access(env.FromContext(ctx))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, tool.Timeout)
	defer cancel()
	return quorum.ChangeVoters(ctx, access, change, t.Controller != "")
}

func (t *quorumTool) describe(ctx context.Context, cmd *cobra.Command) error {
	access, err := t.Access(env.FromContext(ctx))
	switch {
	case err != nil:
		return err
	case t.humanReadable && !t.replication:
		return exit.UsageError("The option --human-readable is only supported along with --replication")
	}
	resp, cluster, err := access.DescribeQuorum(ctx, t.Controller != "")
	if err != nil {
		return err
	}
	if t.status {
		_, err := io.WriteString(cmd.OutOrStdout(), quorumSummary(cluster.ClusterID, resp))
		return err
	}
	rows, err := t.replicas(&resp.Topics[0].Partitions[0], time.Now())
	if err != nil {
		return err
	}
	return java.WriteTable(cmd.OutOrStdout(), rows)
}

// replicas returns the table of replicas: the leader, then the other voters, then the observers.
func (t *quorumTool) replicas(p *kmsg.DescribeQuorumResponseTopicPartition, now time.Time) ([][]string, error) {
	rows := [][]string{{"NodeId", "DirectoryId", "LogEndOffset", "Lag", "LastFetchTimestamp", "LastCaughtUpTimestamp", "Status"}}
	leader := leaderOf(p)
	add := func(r *quorumReplica, status string) error {
		fetched, err := t.formatTimestamp(r.LastFetchTimestamp, now, "last fetch")
		if err != nil {
			return err
		}
		caughtUp, err := t.formatTimestamp(r.LastCaughtUpTimestamp, now, "last caught up")
		rows = append(rows, []string{strconv.Itoa(int(r.ReplicaID)), kafka.UUID(r.ReplicaDirectoryID).String(), output.Decimal(r.LogEndOffset),
			output.Decimal(leader.LogEndOffset - r.LogEndOffset), fetched, caughtUp, status})
		return err
	}
	err := add(leader, "Leader")
	for i := range p.CurrentVoters {
		if v := &p.CurrentVoters[i]; v.ReplicaID != p.LeaderID && err == nil {
			err = add(v, "Follower")
		}
	}
	for i := range p.Observers {
		if err == nil {
			err = add(&p.Observers[i], "Observer")
		}
	}
	return rows, err
}

// formatTimestamp formats a timestamp in milliseconds or, with --human-readable, as a relative time. -1 means never.
func (t *quorumTool) formatTimestamp(ms int64, now time.Time, what string) (string, error) {
	if !t.humanReadable || ms == -1 {
		return output.Decimal(ms), nil
	}
	ago := now.UnixMilli() - ms
	if ms <= 0 || ago < 0 {
		return "", output.MultilineError("Error while computing relative time, possible drift in system clock.",
			fmt.Sprintf("Current timestamp is %d, %s timestamp is %d", now.UnixMilli(), what, ms))
	}
	return output.Decimal(ago) + " ms ago", nil
}

func leaderOf(p *kmsg.DescribeQuorumResponseTopicPartition) *quorumReplica {
	i := slices.IndexFunc(p.CurrentVoters, func(v quorumReplica) bool { return v.ReplicaID == p.LeaderID })
	if i < 0 {
		none := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
		return &none
	}
	return &p.CurrentVoters[i]
}

// quorumSummary returns the output of --status. The lag values are for the voter with the shortest log. The time lag is -1 if that voter or the
// leader does not report when it was last caught up.
func quorumSummary(cluster string, resp *kmsg.DescribeQuorumResponse) string {
	p := &resp.Topics[0].Partitions[0]
	leader := leaderOf(p)
	slowest := leader
	for i := range p.CurrentVoters {
		if v := &p.CurrentVoters[i]; v.LogEndOffset < slowest.LogEndOffset {
			slowest = v
		}
	}
	since := int64(-1)
	switch {
	case slowest == leader:
		since = 0
	case leader.LastCaughtUpTimestamp != -1 && slowest.LastCaughtUpTimestamp != -1:
		since = leader.LastCaughtUpTimestamp - slowest.LastCaughtUpTimestamp
	}
	return string(output.Preformat("ClusterId:              %s\nLeaderId:               %d\nLeaderEpoch:            %d\nHighWatermark:          %d\n"+
		"MaxFollowerLag:         %d\nMaxFollowerLagTimeMs:   %d\nCurrentVoters:          %s\nCurrentObservers:       %s\n",
		cluster, p.LeaderID, p.LeaderEpoch, p.HighWatermark, leader.LogEndOffset-slowest.LogEndOffset, since,
		quorumNodes(p.CurrentVoters, resp.Nodes), quorumNodes(p.Observers, resp.Nodes)))
}

// quorumNodes formats replicas in the JSON layout of the Apache Kafka tool, which omits unknown fields.
func quorumNodes(replicas []quorumReplica, nodes []kmsg.DescribeQuorumResponseNode) string {
	var all []string
	for i := range replicas {
		r := &replicas[i]
		text := fmt.Sprintf(`{"id": %d`, r.ReplicaID)
		if dir := kafka.UUID(r.ReplicaDirectoryID); dir != (kafka.UUID{}) {
			text += fmt.Sprintf(`, "directoryId": %q`, dir)
		}
		at := slices.IndexFunc(nodes, func(n kmsg.DescribeQuorumResponseNode) bool { return n.NodeID == r.ReplicaID })
		if at >= 0 && len(nodes[at].Listeners) > 0 {
			var endpoints []string
			for _, l := range nodes[at].Listeners {
				endpoints = append(endpoints, fmt.Sprintf(`"%s://%s"`, l.Name, kafka.HostPort(l.Host, l.Port)))
			}
			text += `, "endpoints": [` + strings.Join(endpoints, ", ") + "]"
		}
		all = append(all, text+"}")
	}
	return "[" + strings.Join(all, ", ") + "]"
}
