package storage

import (
	"fmt"

	"kvorum/config"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/record"
)

// InitialVoters returns the initial voters from a controller's configuration. Every controller derives the same list independently.
func InitialVoters(cfg *config.Node, clusterID string) ([]nodedir.Voter, error) {
	listener := cfg.Listeners[0]
	if len(cfg.Raft.Voters) < 2 {
		return (&formatFlags{standalone: true}).voters(cfg)
	}
	var voters []nodedir.Voter
	for _, v := range cfg.Raft.Voters {
		address, ok := kafkaAddress(cfg, v)
		if !ok {
			return nil, fmt.Errorf("cannot determine the address of controller %d from controller.quorum.bootstrap.servers: also set controller.quorum.voters, or "+
				"format with `kvorum storage format --initial-controllers`", v.ID)
		}
		voters = append(voters, nodedir.Voter{
			ID: v.ID, DirectoryID: nodedir.DerivedDirectoryID(clusterID, v.ID), Host: address.Host, Port: address.Port, Listener: listener.Name,
		})
	}
	return voters, nil
}

// kafkaAddress returns the address at which brokers reach the controller with the given Raft address. It comes from controller.quorum.voters, or from
// the only bootstrap server on the same host.
func kafkaAddress(cfg *config.Node, raft config.Voter) (found config.Endpoint, ok bool) {
	for _, v := range cfg.Voters {
		if v.ID == raft.ID {
			return v.Endpoint, true
		}
	}
	for _, known := range cfg.BootstrapServers {
		if known.Host == raft.Host {
			if ok {
				return found, false
			}
			found, ok = known, true
		}
	}
	for _, other := range cfg.Raft.Voters {
		ok = ok && (other.ID == raft.ID || other.Host != raft.Host)
	}
	return found, ok
}

// BootstrapRecords returns the records that `kvorum storage format --release-version` writes to an empty metadata log. An empty release selects the
// default. migrates is true for a controller that migrates from ZooKeeper.
func BootstrapRecords(release string, migrates bool) ([]record.Message, error) {
	return (&formatFlags{releaseVersion: release}).bootstrap(migrates)
}
