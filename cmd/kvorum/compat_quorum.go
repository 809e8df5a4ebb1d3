package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
	"kvorum/node"
)

// quorumTool is kafka-metadata-quorum.sh (MetadataQuorumCommand). Its words come
// before or after `describe`.
type quorumTool struct {
	server, controller, commandConfig  string
	status, replication, humanReadable bool
}

// quorumReplica is one copy of the log as the answer has it.
type quorumReplica = kmsg.DescribeQuorumResponseTopicPartitionReplicaState

func compatQuorum() *cobra.Command {
	var t quorumTool
	const name = "kafka-metadata-quorum"
	cmd := &cobra.Command{Use: name, Short: name + ".sh: the controllers and their log", Args: cobra.NoArgs, RunE: needSubcommand}
	describe := &cobra.Command{
		Use: "describe", Short: "Describe the metadata quorum", Args: cobra.NoArgs,
		Example: "  kvorum compat kafka-metadata-quorum describe --bootstrap-server 127.0.0.1:9092 --status\n" +
			"  kvorum compat kafka-metadata-quorum --bootstrap-controller 127.0.0.1:9093 describe --replication --human-readable",
		RunE: func(cmd *cobra.Command, _ []string) error { return t.describe(cmd.Context(), cmd) },
	}
	actions(describe, action{&t.status, "status", "a summary"}, action{&t.replication, "replication", "each copy of the log"})
	describe.Flags().BoolVar(&t.humanReadable, "human-readable", false, "with --replication: how long ago, instead of timestamps")
	cmd.PersistentFlags().StringVar(&t.server, "bootstrap-server", "", "brokers, HOST:PORT separated by commas")
	cmd.PersistentFlags().StringVar(&t.controller, "bootstrap-controller", "", "controllers, HOST:PORT separated by commas")
	cmd.PersistentFlags().StringVar(&t.commandConfig, "command-config", "", commandConfigUsage)
	addVersionFlag(cmd, compatVersion)
	cmd.SetFlagErrorFunc(flagError(name, "kvorum quorum status"))
	cmd.AddCommand(describe, t.addController(), t.removeController())
	return cmd
}

// addController takes the file of the controller that is to be added for the client's properties,
// as Apache's tool does.
func (t *quorumTool) addController() *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "add-controller", Short: "Give a controller that runs a vote", Args: cobra.NoArgs,
		Example: "  kvorum compat kafka-metadata-quorum add-controller --bootstrap-controller 127.0.0.1:9093 --command-config server.properties",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if t.commandConfig == "" {
				return usageError("You must supply the configuration file of the controller you are adding when using add-controller.")
			}
			change, endpoints, err := controllerOf(t.commandConfig)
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
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s controller %d with directory id %s and endpoints: %s\n", did, change.NodeID,
				change.DirectoryID, strings.Join(endpoints, ", "))
			return err
		},
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only say what would be done")
	return cmd
}

// controllerOf reads who the controller of a server.properties is, and where it listens.
func controllerOf(file string) (change *admin.VoterChange, endpoints []string, err error) {
	cfg, err := readNode(file)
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
	change = &admin.VoterChange{Add: true, ClusterID: meta.ClusterID, NodeID: meta.NodeID, DirectoryID: meta.DirectoryID}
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
		Use: "remove-controller", Short: "Take the vote of a controller", Args: cobra.NoArgs,
		Example: "  kvorum compat kafka-metadata-quorum remove-controller --bootstrap-controller 127.0.0.1:9093 \\\n" +
			"    --controller-id 3 --controller-directory-id DIRECTORY-ID",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if id < 0 {
				//lint:ignore ST1005 Apache's words
				return fmt.Errorf("Invalid negative --controller-id: %d", id)
			}
			parsed, err := kafka.ParseUUID(directory)
			if err != nil {
				//lint:ignore ST1005 Apache's words
				return fmt.Errorf("Failed to parse --controller-directory-id: %w", err)
			}
			gone := &admin.VoterChange{NodeID: kafka.NodeID(id), DirectoryID: parsed}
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
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s KRaft controller %d with directory id %s\n", did, id, parsed)
			return err
		},
	}
	flags := cmd.Flags()
	flags.Int32VarP(&id, "controller-id", "i", 0, "the controller's id")
	flags.StringVarP(&directory, "controller-directory-id", "d", "", "the id of its directory")
	flags.BoolVar(&dryRun, "dry-run", false, "only say what would be done")
	flags.BoolVar(&unregister, "unregister", false, "take it off the cluster's list of controllers, too (Kafka 4.4)")
	must(cmd.MarkFlagRequired("controller-id"))
	must(cmd.MarkFlagRequired("controller-directory-id"))
	return cmd
}

// unregister takes the vote of a controller and its registration, as Kafka 4.4's tool does, which
// also writes one space less. What the first step has done stands if the second one fails.
func (t *quorumTool) unregister(cmd *cobra.Command, gone *admin.VoterChange, dryRun bool) error {
	out, removed, unregistered := cmd.OutOrStdout(), "Removed", "Unregistered"
	how := fmt.Sprintf("To unregister the controller from the cluster, run `kafka-cluster.sh unregister-controller --id %d`.", gone.NodeID)
	if dryRun {
		removed, unregistered = "DRY RUN of removing", "DRY RUN of unregistering"
	} else if err := t.change(cmd.Context(), gone); errors.Is(err, kerr.VoterNotFound) || errors.Is(err, kerr.UnsupportedVersion) {
		//lint:ignore ST1005 Apache's words
		return fmt.Errorf("Failed to remove KRaft voter %d: %w. %s", gone.NodeID, err, how)
	} else if err != nil {
		return err
	}
	if _, err := fmt.Fprintf(out, "%s KRaft controller %d with directory id %s\n", removed, gone.NodeID, gone.DirectoryID); err != nil {
		return err
	}
	if !dryRun {
		access, err := t.access()
		if err == nil {
			ctx, cancel := context.WithTimeout(cmd.Context(), compatTimeout)
			defer cancel()
			err = access.UnregisterController(ctx, gone.NodeID, t.controller != "")
		}
		if err != nil {
			//lint:ignore ST1005 Apache's words
			return fmt.Errorf("Failed to unregister controller %d: %w. %s", gone.NodeID, err, how)
		}
	}
	_, err := fmt.Fprintf(out, "%s KRaft controller %d\n", unregistered, gone.NodeID)
	return err
}

// change asks the quorum for a change.
func (t *quorumTool) change(ctx context.Context, change *admin.VoterChange) error {
	access, err := t.access()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, compatTimeout)
	defer cancel()
	return access.ChangeVoters(ctx, change, t.controller != "")
}

// access is whom the tool asks, and how it gets in.
func (t *quorumTool) access() (admin.Access, error) {
	if (t.server == "") == (t.controller == "") {
		return admin.Access{}, usageError("name brokers with --bootstrap-server or controllers with --bootstrap-controller, and not both")
	}
	properties, err := clientProperties(t.commandConfig)
	if err != nil {
		return admin.Access{}, err
	}
	access := admin.Access{Brokers: strings.Split(t.server+t.controller, ","), Timeout: compatTimeout}
	if t.controller != "" && properties["process.roles"] != "" && properties["security.protocol"] == "" {
		// The file is a node's, as it is for add-controller, and has no client settings of its own.
		if cfg, err := readNode(t.commandConfig); err == nil {
			access.Security, err = nodeSecurity(cfg)
			return access, err
		}
	}
	access.Security, err = secured(properties, t.commandConfig)
	return access, err
}

func (t *quorumTool) describe(ctx context.Context, cmd *cobra.Command) error {
	access, err := t.access()
	switch {
	case err != nil:
		return err
	case t.humanReadable && !t.replication:
		return usageError("The option --human-readable is only supported along with --replication")
	}
	resp, cluster, err := access.DescribeQuorum(ctx, t.controller != "")
	if err != nil {
		return err
	}
	if t.status {
		_, err := fmt.Fprint(cmd.OutOrStdout(), quorumSummary(cluster.ClusterID, resp))
		return err
	}
	rows, err := t.replicas(&resp.Topics[0].Partitions[0], time.Now())
	if err != nil {
		return err
	}
	return writeTable(cmd.OutOrStdout(), rows)
}

// replicas has the leader first, then the other voters, then the observers.
func (t *quorumTool) replicas(p *kmsg.DescribeQuorumResponseTopicPartition, now time.Time) ([][]string, error) {
	rows := [][]string{{"NodeId", "DirectoryId", "LogEndOffset", "Lag", "LastFetchTimestamp", "LastCaughtUpTimestamp", "Status"}}
	leader := leaderOf(p)
	add := func(r *quorumReplica, status string) error {
		fetched, err := t.moment(r.LastFetchTimestamp, now, "last fetch")
		if err != nil {
			return err
		}
		caughtUp, err := t.moment(r.LastCaughtUpTimestamp, now, "last caught up")
		rows = append(rows, []string{strconv.Itoa(int(r.ReplicaID)), kafka.UUID(r.ReplicaDirectoryID).String(), decimal(r.LogEndOffset),
			decimal(leader.LogEndOffset - r.LogEndOffset), fetched, caughtUp, status})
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

// moment is a timestamp in milliseconds, or how long ago it was; -1 is never.
func (t *quorumTool) moment(ms int64, now time.Time, what string) (string, error) {
	if !t.humanReadable || ms == -1 {
		return decimal(ms), nil
	}
	ago := now.UnixMilli() - ms
	if ms <= 0 || ago < 0 {
		return "", fmt.Errorf("Error while computing relative time, possible drift in system clock.\nCurrent timestamp is %d, %s timestamp is %d",
			now.UnixMilli(), what, ms)
	}
	return decimal(ago) + " ms ago", nil
}

func leaderOf(p *kmsg.DescribeQuorumResponseTopicPartition) *quorumReplica {
	i := slices.IndexFunc(p.CurrentVoters, func(v quorumReplica) bool { return v.ReplicaID == p.LeaderID })
	if i < 0 {
		none := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
		return &none
	}
	return &p.CurrentVoters[i]
}

// quorumSummary is the summary. The lags are those of the voter whose log is the
// shortest; the time is -1 where it or the leader does not say when it was caught
// up.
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
	return fmt.Sprintf("ClusterId:              %s\nLeaderId:               %d\nLeaderEpoch:            %d\nHighWatermark:          %d\n"+
		"MaxFollowerLag:         %d\nMaxFollowerLagTimeMs:   %d\nCurrentVoters:          %s\nCurrentObservers:       %s\n",
		cluster, p.LeaderID, p.LeaderEpoch, p.HighWatermark, leader.LogEndOffset-slowest.LogEndOffset, since,
		quorumNodes(p.CurrentVoters, resp.Nodes), quorumNodes(p.Observers, resp.Nodes))
}

// quorumNodes are replicas in the tool's own JSON: what is not known is left out.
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
