package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/record"
)

// TestSecureNodes checks that --secure generates a valid configuration for each node, that all controllers get the same voters and first user, and
// that a second run overwrites nothing.
func TestSecureNodes(t *testing.T) {
	dir := t.TempDir()
	runTLS(t, "init", "--dir", dir)
	runTLS(t, "issue", "--dir", dir, "--node", "1@127.0.0.1,2@127.0.0.1,3@node3.example", "--broker", "4@10.0.0.4")
	var places []string
	for _, name := range []string{"node-1", "node-2", "node-3", "node-4"} {
		places = append(places, filepath.Join(dir, name))
	}
	words := []string{"storage", "format", "-t", clitest.ClusterID, "--secure", strings.Join(places, ",")}
	if r := kvorum(t, append(words, "--dry-run")...); r.code != exit.OK || strings.Count(r.stdout, "listener.security.protocol.map=") != 4 {
		t.Errorf("dry run: %+v", r)
	}
	if _, err := os.Stat(filepath.Join(dir, "admin.properties")); !os.IsNotExist(err) {
		t.Errorf("the dry run wrote a file: %v", err)
	}
	sh := bareShell.with("ORDERS=from a variable")
	if r := sh.kvorum(t, append(words, "--add-scram", "SCRAM-SHA-256=[name=orders,password=env:ORDERS]")...); r.code != exit.OK ||
		!strings.Contains(r.stdout, "kvorum server --config server.properties") {
		t.Fatalf("format: %+v", r)
	}
	for i, place := range places {
		t.Chdir(place) // the paths in the file are relative
		node, err := configfile.ReadNode(nil, "server.properties")
		if err != nil {
			t.Errorf("node %d: %v", i+1, err)
			continue
		}
		meta, err := nodedir.ReadMeta(node.MetadataLogDir)
		if err != nil || meta.ClusterID != clitest.ClusterID || meta.NodeID != node.ID || node.ID != kafka.NodeID(i+1) || len(node.WithoutEffect) > 0 {
			t.Errorf("node %d: %+v, %v; configs without effect: %q", i+1, meta, err, node.WithoutEffect)
		}
		if node.Controller {
			checkQuorum(t, node.MetadataLogDir)
		}
	}
	if r := kvorum(t, words...); r.code != exit.Failure || !strings.Contains(r.stderr, "is already formatted") {
		t.Errorf("again: %+v", r)
	}
}

// TestSecureReplicationDefaults checks that every node gets the replication defaults if there are enough brokers for them.
func TestSecureReplicationDefaults(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	runTLS(t, "init", "--dir", dir)
	runTLS(t, "issue", "--dir", dir, "--node", "1@127.0.0.1", "--broker", "2@127.0.0.1,3@127.0.0.1")
	var nodes []string
	for i, want := range []int{0, 0, 3} {
		nodes = append(nodes, filepath.Join(dir, fmt.Sprint("node-", i+1)))
		r := kvorum(t, "storage", "format", "--secure", strings.Join(nodes, ","), "--dry-run")
		if got := strings.Count(r.stdout, "\ndefault.replication.factor=3\nmin.insync.replicas=2\n"); r.code != exit.OK || got != want {
			t.Errorf("%d of %d nodes have the replication defaults, want %d: %+v", got, len(nodes), want, r)
		}
	}
}

// checkQuorum checks the initial voters and users of a controller in TestSecureNodes.
func checkQuorum(t *testing.T, dir string) {
	t.Helper()
	identity, err := nodedir.ReadIdentity(filepath.Join(dir, nodedir.MetadataDir))
	if err != nil {
		t.Fatal(err)
	}
	var ports []uint16
	for _, v := range identity.Voters {
		ports = append(ports, v.Port)
	}
	if len(ports) != 3 || ports[0] != 9093 || ports[1] != 9103 || ports[2] != 9093 {
		t.Errorf("the controllers' ports are %v", ports)
	}
	bootstrap, err := identity.BootstrapRecords()
	if err != nil {
		t.Fatal(err)
	}
	users := ""
	for _, r := range bootstrap {
		if c, ok := r.Record.(*record.UserScramCredentialRecord); ok {
			users += c.Name + " "
		}
	}
	if users != "orders admin admin " {
		t.Errorf("the first users are %q", users)
	}
}
