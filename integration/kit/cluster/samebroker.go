package cluster

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvorum/integration/kit/peer"
)

// SameBroker returns a kvorum broker that replaces an Apache Kafka broker, with the same ID, listener and log directories. The properties are added
// to its server.properties.
func (q *Quorum) SameBroker(t testing.TB, b *peer.Node, properties map[string]string) *Node {
	t.Helper()
	n := &Node{ID: b.ID, Binary: Binary(t), Dir: filepath.Join(b.Dir, "kvorum"), Client: b.Listener}
	if err := os.MkdirAll(n.Dir, 0o755); err != nil {
		t.Fatal(err)
	}
	dirs := b.DataDir()
	if several := b.Properties["log.dirs"]; several != "" {
		dirs = several
	}
	lines := []string{
		"process.roles=broker", fmt.Sprintf("node.id=%d", b.ID), "log.dirs=" + dirs, "listeners=PLAINTEXT://" + b.Listener,
		"controller.quorum.bootstrap.servers=" + strings.Join(q.Addresses, ","), "controller.listener.names=CONTROLLER",
		"inter.broker.listener.name=PLAINTEXT", "offsets.topic.replication.factor=1", "broker.heartbeat.interval.ms=500",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT", "group.initial.rebalance.delay.ms=0",
	}
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		lines = append(lines, key+"="+properties[key]) // the last value of a config wins
	}
	if err := os.WriteFile(n.PropertiesFile(), []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	return n
}
