package node

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"

	"kvorum/config"
	"kvorum/listener/secure"
	"kvorum/metadatalog/nodedir"
	"kvorum/protocol/link"
	"kvorum/quorum/raft"
)

// CheckFirstStart returns the error that would stop a node after it is formatted with the given voters. A broker or a joining controller has no
// voters. It writes nothing and does not use the network, so it cannot detect a port that is in use.
func CheckFirstStart(cfg *config.Node, clusterID string, voters []nodedir.Voter) error {
	logger := slog.New(slog.DiscardHandler)
	if cfg.Controller {
		if err := checkFirstQuorum(cfg, clusterID, voters, logger); err != nil {
			return err
		}
	}
	listeners := append(slices.Clone(cfg.Listeners), config.Listener{Name: config.MetricsName, TLS: cfg.MetricsTLS})
	if cfg.Broker != nil {
		listeners = append(listeners, cfg.Broker.Listeners...)
	}
	for i := range listeners {
		if err := checkListenerFiles(&listeners[i], logger); err != nil {
			return err
		}
	}
	_, err := link.NewDialer(cfg.Peers, logger)
	return err
}

func checkFirstQuorum(cfg *config.Node, clusterID string, voters []nodedir.Voter, logger *slog.Logger) error {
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
	raftConfig, err := RaftConfig(cfg, meta, identity, logger)
	if err != nil {
		return err
	}
	return raft.Check(raftConfig)
}

// checkListenerFiles loads the key stores, the keytab and the JWKS file of a listener.
func checkListenerFiles(l *config.Listener, logger *slog.Logger) (err error) {
	if l.TLS != nil {
		_, err = secure.Open(l, logger)
	}
	if err == nil && l.SASL != nil {
		_, err = secure.OpenLogins(l, secure.CredentialSource{}, logger)
	}
	return err
}
