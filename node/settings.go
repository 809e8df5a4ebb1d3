package node

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/listener/quota"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/nodedir"
	"kvorum/protocol"
	"kvorum/quorum"
	"kvorum/quorum/controller"
	"kvorum/quorum/core"
	"kvorum/quorum/raft"
)

// RaftConfig returns the Raft configuration of a controller.
func RaftConfig(node *config.Node, meta *nodedir.MetaProperties, identity *nodedir.Identity, logger *slog.Logger) (raft.Config, error) {
	cfg, _, err := raftConfigWithFiles(node, meta, identity, logger)
	return cfg, err
}

// raftConfigWithFiles is like RaftConfig, and also returns the TLS files. They are nil if Raft does not use TLS.
func raftConfigWithFiles(node *config.Node, meta *nodedir.MetaProperties, identity *nodedir.Identity, logger *slog.Logger) (raft.Config, *raftFiles, error) {
	cfg, err := quorumConfig(node, meta, identity, logger)
	if err != nil || !node.Raft.TLS() {
		return cfg, nil, err
	}
	files, err := openRaftFiles(node.Raft.CertificateFile, node.Raft.KeyFile, node.Raft.CAFile, logger)
	if err != nil {
		return cfg, nil, err
	}
	cfg.TLS, cfg.Renewed = files.current(), files.current
	return cfg, files, nil
}

// quorumConfig is like RaftConfig, but does not load the certificates.
func quorumConfig(node *config.Node, meta *nodedir.MetaProperties, identity *nodedir.Identity, logger *slog.Logger) (raft.Config, error) {
	cfg := raft.Config{
		ClusterID: meta.ClusterID, NodeID: meta.NodeID, DirectoryID: meta.DirectoryID, Instance: identity.Instance,
		Dir:           filepath.Join(node.MetadataLogDir, nodedir.MetadataDir),
		ListenAddress: "127.0.0.1:0",
		EpochBase:     identity.EpochBase,
		HangTimeout:   node.Cluster.HangTimeout,
		Timing:        raft.Timing{RTT: node.Raft.RTT, Election: uint64(node.Raft.ElectionTicks), Heartbeat: uint64(node.Raft.HeartbeatTicks)},
		Logger:        logger,
	}
	if node.Raft.Listener != nil {
		cfg.ListenAddress = node.Raft.Listener.String()
	}
	var err error
	if identity.Joins {
		err = joinPeers(&cfg, node, identity.Others)
	} else {
		err = formattedPeers(&cfg, node, identity, logger)
	}
	return cfg, err
}

// formattedPeers sets the peers to the controllers that the directory was formatted with, at their addresses in kvorum.raft.voters. Any other
// controllers in that config joined later, and the quorum tracks them itself.
func formattedPeers(cfg *raft.Config, node *config.Node, identity *nodedir.Identity, logger *slog.Logger) error {
	members, err := raft.MemberNodes(cfg.Dir)
	if err != nil {
		return err
	}
	if cfg.Known, err = raftAddresses(node, identity, members, logger); err != nil {
		return err
	}
	cfg.Logged = map[kafka.NodeID]string{}
	for _, v := range identity.Voters {
		address := cfg.Known[v.ID]
		if address == "" && v.ID == cfg.NodeID && v.Raft != "" {
			address = ownRaftAddress(node)
		}
		if v.Raft != "" && members == nil {
			address, cfg.Logged[v.ID] = cmp.Or(address, v.Raft), v.Raft
		}
		switch {
		case v.ID == cfg.NodeID && v.DirectoryID != cfg.DirectoryID:
			return fmt.Errorf("%s has directory ID %s, but was formatted for a quorum in which controller %d has directory ID %s", node.MetadataLogDir,
				cfg.DirectoryID, v.ID, v.DirectoryID)
		case address == "" && v.ID == cfg.NodeID && (len(identity.Voters) == 1 || members != nil):
			address = cfg.ListenAddress
		case address == "" && members != nil:
			continue // the controller was removed, or the quorum knows its address
		case address == "":
			return fmt.Errorf("kvorum.raft.voters has no Raft address for controller %d", v.ID)
		}
		cfg.Peers = append(cfg.Peers, raft.Peer{NodeID: v.ID, DirectoryID: v.DirectoryID, RaftAddress: address})
	}
	return nil
}

// raftAddresses returns the addresses in kvorum.raft.voters. Membership comes from the formatted voter set and later quorum changes, so an extra
// controller in the config only causes a warning. It is an error if this controller was formatted as a single-controller quorum, because it would
// lead a separate cluster alongside the controllers in the config.
func raftAddresses(node *config.Node, identity *nodedir.Identity, members []kafka.NodeID,
	logger *slog.Logger) (map[kafka.NodeID]string, error) {
	addresses := map[kafka.NodeID]string{}
	for _, v := range node.Raft.Voters {
		addresses[v.ID] = v.Endpoint.String()
		formatted := slices.ContainsFunc(identity.Voters, func(known nodedir.Voter) bool { return known.ID == v.ID })
		if formatted || slices.Contains(members, v.ID) {
			continue
		}
		if len(identity.Voters) == 1 && len(members) < 2 {
			return nil, fmt.Errorf("kvorum.raft.voters lists controller %d, but %s was formatted for a single-controller quorum; correct the config, or use an "+
				"empty directory for a new cluster", v.ID, node.MetadataLogDir)
		}
		logger.Warn("kvorum.raft.voters lists a controller that is not in the quorum; add it with `kvorum quorum add`",
			"controller", int32(v.ID))
	}
	return addresses, nil
}

// joinPeers sets the peers of a controller that joins a running cluster. They are the controller itself, the controllers in kvorum.raft.voters, and
// any others that it knew when it was removed.
func joinPeers(cfg *raft.Config, node *config.Node, others map[kafka.NodeID]string) error {
	cfg.Joins, cfg.Logged = true, others // Either source may have an outdated address, so both are tried.
	addresses := maps.Clone(others)
	if addresses == nil {
		addresses = map[kafka.NodeID]string{}
	}
	addresses[cfg.NodeID] = cfg.ListenAddress
	for _, v := range node.Raft.Voters {
		addresses[v.ID] = v.Endpoint.String()
	}
	if len(addresses) < 2 {
		return fmt.Errorf("%s belongs to a controller that joins a running cluster; set kvorum.raft.voters to this controller and the existing controllers, as a "+
			"list of id@host:port", node.MetadataLogDir)
	}
	cfg.Peers = []raft.Peer{{NodeID: cfg.NodeID, DirectoryID: cfg.DirectoryID, RaftAddress: addresses[cfg.NodeID]}}
	for _, id := range slices.Sorted(maps.Keys(addresses)) {
		if id != cfg.NodeID && len(cfg.Peers) < raft.MaxControllers { // any one peer knows the others
			cfg.Peers = append(cfg.Peers, raft.Peer{NodeID: id, RaftAddress: addresses[id]})
		}
	}
	slices.SortFunc(cfg.Peers, func(a, b raft.Peer) int { return int(a.NodeID) - int(b.NodeID) })
	return nil
}

// ownRaftAddress returns the address at which other controllers reach this controller's Raft listener, or "" if none is configured.
func ownRaftAddress(node *config.Node) string {
	for _, v := range node.Raft.Voters {
		if v.ID == node.ID {
			return v.Endpoint.String()
		}
	}
	if l := node.Raft.Listener; l != nil && l.Host != "" {
		return l.String()
	}
	return ""
}

// config returns the configuration of the controller that runs on top of the Raft log.
func (c *controllerRole) config(identity *nodedir.Identity) (quorum.ControllerConfig, error) {
	node := c.cfg
	loop, err := coreConfig(node, c.meta, identity, c.sockets)
	if err != nil {
		return quorum.ControllerConfig{}, err
	}
	cfg := quorum.ControllerConfig{
		Core: loop, ClusterID: c.meta.ClusterID, Log: c.log, Quorum: c.log, Dial: c.dialer.Dial,
		SnapshotDir: filepath.Join(node.MetadataLogDir, nodedir.MetadataDir),
		Snapshots: quorum.SnapshotConfig{
			Bytes: node.Metadata.SnapshotBytes, Interval: node.Metadata.SnapshotInterval,
			RetentionBytes: node.Metadata.RetentionBytes, Retention: node.Metadata.Retention,
		},
		Audit:  c.audit,
		Own:    c.migrationHandlers(),
		Logger: c.options.Logger.With("component", "quorum"),
	}
	cfg.Own[protocol.Key(kmsg.DescribeLogDirs)] = logDirsHandler(c.disk.Status)
	cfg.Own[protocol.KeyDescribeProblems] = c.describeProblems
	if c.migration != nil {
		cfg.Migration = runnerAdapter{c.migration}
	}
	if c.authorizer != nil {
		cfg.Authorize = c.authorizer.Allowed
	}
	return cfg, nil
}

// coreConfig returns the configuration of the controller's core.
func coreConfig(node *config.Node, meta *nodedir.MetaProperties, identity *nodedir.Identity, sockets sockets) (core.Config, error) {
	var loop core.Config
	bootstrap, err := identity.BootstrapRecords()
	if err != nil {
		return loop, fmt.Errorf("%s: %w", node.MetadataLogDir, err)
	}
	incarnation, err := kafka.RandomUUID(rand.Reader)
	if err != nil {
		return loop, err
	}
	history, err := kafka.RandomUUID(rand.Reader)
	if err != nil {
		return loop, err
	}
	endpoints, err := endpointsOf(node, sockets)
	if err != nil {
		return loop, err
	}
	loop = core.Config{
		Self: meta.NodeID, DirectoryID: meta.DirectoryID, Incarnation: incarnation, Endpoints: endpoints,
		Voters: identity.KRaftVoters(), RaftAddress: ownRaftAddress(node), Bootstrap: bootstrap, HistoryID: history,
		Settings:          settingsOf(node, meta, identity),
		MaxIdleMs:         node.Metadata.MaxIdleInterval.Milliseconds(),
		Authors:           node.Metadata.Authors,
		PropagationWaitMs: node.Cluster.PropagationMaxWait.Milliseconds(), InterBrokerListener: node.InterBrokerListener,
		CanUseInterBroker: node.Peers[node.InterBrokerListener] != nil,
		UncleanIntervalMs: node.Cluster.UncleanLeaderElectionInterval.Milliseconds(),
		MaxParked:         node.Cluster.MaxInflight,
		MutationWindow:    quota.Window(node.MutationQuotas),
		Seed:              randomSeed(),
	}
	if node.Cluster.AutoLeaderRebalance {
		loop.BalanceIntervalMs = node.Cluster.LeaderImbalanceCheckInterval.Milliseconds()
	}
	return loop, nil
}

// randomSeed returns a seed for the core's random number generator.
func randomSeed() [2]uint64 {
	var b [16]byte
	_, _ = rand.Read(b[:]) // rand.Read never fails
	return [2]uint64{binary.LittleEndian.Uint64(b[:8]), binary.LittleEndian.Uint64(b[8:])}
}

// recoveryMode distinguishes an explicit unclean.recovery.manager.enabled=true from the default.
func recoveryMode(node *config.Node) controller.RecoveryMode {
	switch _, explicit := node.Static["unclean.recovery.manager.enabled"]; {
	case !node.Cluster.UncleanRecovery:
		return controller.RecoveryDisabled
	case explicit:
		return controller.RecoveryAlways
	}
	return controller.RecoveryWhereSupported
}

func settingsOf(node *config.Node, meta *nodedir.MetaProperties, identity *nodedir.Identity) controller.Settings {
	s := controller.Settings{
		ClusterID: meta.ClusterID, NodeID: meta.NodeID, Combined: node.Broker != nil,
		SessionTimeoutMs:         node.Cluster.BrokerSessionTimeout.Milliseconds(),
		FenceOnDeath:             node.Cluster.FenceOnDeath,
		HangTimeoutMs:            node.Cluster.HangTimeout.Milliseconds(),
		UncleanRecovery:          recoveryMode(node),
		UncleanRecoveryTimeoutMs: node.Cluster.UncleanRecoveryTimeout.Milliseconds(),
		NumPartitions:            node.Cluster.NumPartitions,
		DefaultReplicationFactor: node.Cluster.DefaultReplicationFactor,
		DeleteTopicEnable:        node.Cluster.DeleteTopicEnable,
		ZooKeeperMigration:       node.Migration != nil,
		AuthorizerConfigured:     node.Authorizer,
		DelegationTokenMaxMs:     node.Tokens.MaxLifetime.Milliseconds(),
		DelegationTokenExpiryMs:  node.Tokens.Expiry.Milliseconds(),
		Static:                   node.Static,
		Resolver:                 node.Resolver,
		ControllerFeatures:       image.SupportedFeatures(),
	}
	if node.Migration != nil {
		s.InterBrokerListener = node.Migration.Listener
	}
	if node.Tokens.Secret != "" {
		s.DelegationTokenSecret = []byte(node.Tokens.Secret)
	}
	for _, v := range identity.Voters {
		s.VoterIDs = append(s.VoterIDs, v.ID)
	}
	return s
}

// endpointsOf returns the endpoints at which brokers reach this controller.
func endpointsOf(node *config.Node, bound sockets) ([]image.Endpoint, error) {
	var out []image.Endpoint
	for _, l := range node.Listeners {
		host, err := AdvertisedHost(l)
		if err != nil {
			return nil, err
		}
		e := image.Endpoint{Name: l.Name, Host: host, Port: l.Advertised.Port, SecurityProtocol: int16(l.Security)}
		if e.Port == 0 {
			e.Port = bound.port(l.Name)
		}
		out = append(out, e)
	}
	return out, nil
}

// AdvertisedHost returns the host at which clients and other nodes reach a listener.
func AdvertisedHost(l config.Listener) (string, error) {
	if l.Advertised.Host != "" {
		return l.Advertised.Host, nil
	}
	return listener.Hostname()
}
