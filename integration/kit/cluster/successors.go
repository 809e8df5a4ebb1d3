package cluster

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvorum/integration/kit/loopback"
)

// Successors returns kvorum controllers that will replace this quorum's controllers at the same endpoints, with IDs starting at 1. It writes their
// server.properties but leaves the data directories for an import to create. files optionally holds additional properties for each controller.
func (q *Quorum) Successors(t testing.TB, files ...map[string]string) []*Node {
	t.Helper()
	raft := loopback.Addresses(t, len(q.Addresses))
	var voters []string
	for i, address := range raft {
		voters = append(voters, fmt.Sprintf("%d@%s", i+1, address))
	}
	dir := t.TempDir()
	var nodes []*Node
	for i, address := range q.Addresses {
		n := &Node{ID: int32(i + 1), Binary: Binary(t), Dir: filepath.Join(dir, fmt.Sprint("kvorum-", i+1)), Address: address}
		properties := map[string]string{
			"process.roles": "controller", "node.id": fmt.Sprint(i + 1),
			"controller.quorum.bootstrap.servers": strings.Join(q.Addresses, ","), "controller.listener.names": "CONTROLLER",
			"listeners": "CONTROLLER://" + address, "advertised.listeners": "CONTROLLER://" + address,
			"default.replication.factor": "1", "min.insync.replicas": "1", // Old and new controllers then create the same topics.
		}
		if i < len(files) {
			maps.Copy(properties, files[i])
		}
		properties["log.dirs"], properties["kvorum.raft.listener"], properties["kvorum.raft.voters"] = n.DataDir(), raft[i], strings.Join(voters, ",")
		var text strings.Builder
		for _, key := range slices.Sorted(maps.Keys(properties)) {
			fmt.Fprintf(&text, "%s=%s\n", key, properties[key])
		}
		if err := os.MkdirAll(n.Dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(n.PropertiesFile(), []byte(text.String()), 0o600); err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, n)
	}
	return nodes
}
