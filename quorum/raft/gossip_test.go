package raft

import (
	"errors"
	"testing"

	"github.com/hashicorp/memberlist"
	"github.com/lni/dragonboat/v4"
	dbconfig "github.com/lni/dragonboat/v4/config"
)

// TestNoGossip checks that enabling gossip returns an error instead of a node that cannot find its peers. go.mod replaces dragonboat's gossip module
// with a stub.
func TestNoGossip(t *testing.T) {
	const self = "127.0.0.1:26001" // never bound or dialed, because gossip is unavailable
	config := dbconfig.NodeHostConfig{NodeHostDir: t.TempDir(), RTTMillisecond: 10, RaftAddress: self, DefaultNodeRegistryEnabled: true}
	config.Gossip = dbconfig.GossipConfig{BindAddress: self, Seed: []string{"127.0.0.1:26002"}}
	config.Expert.LogDB = dbconfig.GetTinyMemLogDBConfig()
	node, err := dragonboat.NewNodeHost(config)
	if !errors.Is(err, memberlist.ErrNoGossip) {
		t.Errorf("with gossip enabled: got %v, %v", node, err)
	}
}
