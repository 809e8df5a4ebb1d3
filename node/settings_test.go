package node

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
)

// TestRaftPeerAddresses checks that the formatted directory determines the quorum's members and kvorum.raft.voters their addresses.
func TestRaftPeerAddresses(t *testing.T) {
	for name, c := range map[string]struct {
		formatted []kafka.NodeID
		voters    string
		want      string // the peer addresses, or a substring of the error
		warns     bool
	}{
		"as formatted":                       {[]kafka.NodeID{1, 2, 3}, "1@a:1,2@b:2,3@c:3", "a:1 b:2 c:3", false},
		"new addresses in a different order": {[]kafka.NodeID{1, 2, 3}, "3@127.0.0.1:9,1@a:8,2@b:2", "a:8 b:2 127.0.0.1:9", false},
		"extra voter":                        {[]kafka.NodeID{1, 2, 3}, "1@a:1,2@b:2,3@c:3,4@d:4", "a:1 b:2 c:3", true},
		"missing voter":                      {[]kafka.NodeID{1, 2, 3}, "1@a:1,2@b:2", "has no Raft address for controller 3", false},
		"single voter":                       {[]kafka.NodeID{1}, "1@a:1", "a:1", false},
		"single voter without the config":    {[]kafka.NodeID{1}, "", "127.0.0.1:0", false},
		"single voter with others in the config": {[]kafka.NodeID{1}, "1@a:1,2@b:2,3@c:3",
			"lists controller 2, but /data was formatted for a single-controller quorum", false},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := &config.Node{ID: 1, MetadataLogDir: "/data"}
			for _, item := range strings.FieldsFunc(c.voters, func(r rune) bool { return r == ',' }) {
				id, address, _ := strings.Cut(item, "@")
				endpoint, err := config.ParseEndpoint(address)
				if err != nil {
					t.Fatal(err)
				}
				cfg.Raft.Voters = append(cfg.Raft.Voters, config.Voter{ID: kafka.NodeID(id[0] - '0'), Endpoint: endpoint})
			}
			identity := &nodedir.Identity{Instance: 1}
			for _, id := range c.formatted {
				identity.Voters = append(identity.Voters, nodedir.Voter{ID: id, DirectoryID: kafka.DirectoryID{15: byte(id)}})
			}
			var log bytes.Buffer
			meta := &nodedir.MetaProperties{NodeID: 1, DirectoryID: kafka.DirectoryID{15: 1}}
			r, err := RaftConfig(cfg, meta, identity, slog.New(slog.NewTextHandler(&log, nil)))
			var addresses []string
			for _, p := range r.Peers {
				addresses = append(addresses, p.RaftAddress)
			}
			if got := strings.Join(addresses, " "); err == nil && got != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got addresses %s, error %v; want %s", got, err, c.want)
			}
			if warns := strings.Contains(log.String(), "controller=4"); warns != c.warns {
				t.Errorf("got log %q", log.String())
			}
		})
	}
}

// TestJoiningControllerPeers checks that a joining controller knows only its own directory ID and requires the addresses of the other controllers.
func TestJoiningControllerPeers(t *testing.T) {
	cfg := &config.Node{ID: 4, MetadataLogDir: t.TempDir()}
	meta := &nodedir.MetaProperties{NodeID: 4, DirectoryID: kafka.DirectoryID{15: 4}}
	identity, logger := &nodedir.Identity{Instance: 1, Joins: true}, slog.New(slog.DiscardHandler)
	if _, err := RaftConfig(cfg, meta, identity, logger); err == nil || !strings.Contains(err.Error(), "kvorum.raft.voters") {
		t.Errorf("without addresses: %v", err)
	}
	for _, id := range []kafka.NodeID{1, 4} {
		cfg.Raft.Voters = append(cfg.Raft.Voters, config.Voter{ID: id, Endpoint: config.Endpoint{Host: "h", Port: uint16(id)}})
	}
	r, err := RaftConfig(cfg, meta, identity, logger)
	if err != nil || !r.Joins || len(r.Peers) != 2 || !r.Peers[0].DirectoryID.IsZero() || r.Peers[1].DirectoryID != meta.DirectoryID {
		t.Errorf("%+v, %v", r.Peers, err)
	}
}

// TestPeersAfterQuorumRecovery checks that the addresses recovered from the metadata make it possible to use config files from before a controller
// was added or moved.
func TestPeersAfterQuorumRecovery(t *testing.T) {
	cfg := &config.Node{ID: 1, MetadataLogDir: t.TempDir()}
	cfg.Raft.Listener = &config.Endpoint{Host: "here", Port: 1}
	cfg.Raft.Voters = []config.Voter{{ID: 3, Endpoint: config.Endpoint{Host: "old", Port: 3}}}
	identity := &nodedir.Identity{Instance: 1, EpochBase: 7}
	for id, address := range []string{1: "there:1", 2: "b:2", 3: "c:3"} {
		if id > 0 {
			identity.Voters = append(identity.Voters, nodedir.Voter{ID: kafka.NodeID(id), DirectoryID: kafka.DirectoryID{15: byte(id)}, Raft: address})
		}
	}
	r, err := RaftConfig(cfg, &nodedir.MetaProperties{NodeID: 1, DirectoryID: kafka.DirectoryID{15: 1}}, identity, slog.New(slog.DiscardHandler))
	if err != nil || len(r.Peers) != 3 || r.Peers[0].RaftAddress != "here:1" || r.Peers[1].RaftAddress != "b:2" || r.Peers[2].RaftAddress != "old:3" ||
		r.Logged[3] != "c:3" {
		t.Errorf("got peers %+v, logged addresses %v: %v", r.Peers, r.Logged, err)
	}
}
