package cluster

import (
	"cmp"
	"maps"
	"path/filepath"
	"testing"

	"kvorum/integration/kit/peer"
)

// SameBroker returns a kvorum broker that replaces an Apache Kafka broker, with the same ID, listener and log directories. The properties are added
// to its server.properties.
func (q *Quorum) SameBroker(t testing.TB, b *peer.Node, properties map[string]string) *Node {
	t.Helper()
	n := &Node{ID: b.ID, Binary: Binary(t), Dir: filepath.Join(b.Dir, "kvorum"), Client: b.Listener}
	p := q.brokerProperties(b.ID, b.Listener)
	maps.Copy(p, map[string]string{
		"log.dirs": cmp.Or(b.Properties["log.dirs"], b.DataDir()), "offsets.topic.replication.factor": "1", "broker.heartbeat.interval.ms": "500",
		"group.initial.rebalance.delay.ms": "0",
	})
	maps.Copy(p, properties)
	n.writeProperties(t, p)
	return n
}
