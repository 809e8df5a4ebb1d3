package node

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"

	"kvorum/config"
	"kvorum/metadatalog/nodedir"
	"kvorum/quorum/raft"
	"kvorum/security/link"
)

// CheckFiles loads the certificates, key stores, keytabs and JWKS files of a node, and returns an error for each listener that could not start with
// them. It does not use the network.
func CheckFiles(cfg *config.Node) (failed []error) {
	add := func(err error) {
		if err != nil {
			failed = append(failed, err)
		}
	}
	if cfg.Controller && cfg.Raft.TLS() {
		_, err := loadRaftTLS(cfg.Raft.CertificateFile, cfg.Raft.KeyFile, cfg.Raft.CAFile)
		add(err)
	}
	listeners := append(slices.Clone(cfg.Listeners), config.Listener{Name: config.MetricsName, TLS: cfg.MetricsTLS})
	if cfg.Broker != nil {
		listeners = append(listeners, cfg.Broker.Listeners...)
	}
	for i := range listeners {
		add(CheckListenerFiles(&listeners[i]))
	}
	_, err := link.NewDialer(cfg.Peers, slog.New(slog.DiscardHandler))
	add(err)
	return failed
}

// CheckFirstQuorum returns the error that would stop a node after it is formatted with the given voters. A broker or a joining controller has no
// voters. It writes nothing and needs no certificates.
func CheckFirstQuorum(cfg *config.Node, clusterID string, voters []nodedir.Voter) error {
	if !cfg.Controller {
		return nil
	}
	// Formatting generates the instance ID and a missing directory ID, so any valid values can stand in for them.
	meta := &nodedir.MetaProperties{ClusterID: clusterID, NodeID: cfg.ID, DirectoryID: nodedir.DerivedDirectoryID(clusterID, cfg.ID)}
	identity := &nodedir.Identity{Instance: 1, Voters: slices.Clone(voters), Joins: len(voters) == 0}
	for i, v := range voters {
		if v.ID == cfg.ID {
			meta.DirectoryID = cmp.Or(v.DirectoryID, meta.DirectoryID)
			identity.Voters[i].DirectoryID = meta.DirectoryID
		}
	}
	if len(voters) == 1 && len(cfg.Raft.Voters) > 1 {
		return fmt.Errorf("kvorum.raft.voters lists %d controllers, but the initial quorum has only one; specify all initial controllers, or remove the "+
			"others from the config", len(cfg.Raft.Voters))
	}
	raftConfig, err := quorumConfig(cfg, meta, identity, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	return raft.CheckQuorum(raftConfig)
}
