package cluster

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/config/jaas"
	"kvorum/integration/kit/peer"
)

// FormatApacheReference formats three combined Apache Kafka nodes with the configs, certificates and first user that the README's commands generate. The
// properties are added to each node's configs. The deployment provides the clients and admin.properties; its kvorum nodes must not be started.
func FormatApacheReference(ctx context.Context, t testing.TB, kit *peer.Kit, places []Place, properties map[string]string) (*Deployment, []*peer.Node) {
	t.Helper()
	d, driver := FormatReference(ctx, t, Binary(t), places), kit.StartDriver(t)
	admin, err := jaas.Parse(d.Properties("admin.properties")["sasl.jaas.config"])
	d.NoError(err)
	file := func(n *Node, name string) map[string]string {
		return d.Properties(filepath.Join(filepath.Base(n.Dir), name))
	}
	var addresses, voters []string
	for _, n := range d.Nodes {
		addresses = append(addresses, n.Address)
		voters = append(voters, fmt.Sprintf("%d@%s:%s", n.ID, n.Address, file(n, "data/meta.properties")["directory.id"]))
	}
	var nodes []*peer.Node
	for _, n := range d.Nodes {
		node := &peer.Node{
			Kit: kit, ID: n.ID, ClusterID: file(n, "data/meta.properties")["cluster.id"], Dir: t.TempDir(), Listener: n.Client, Controller: n.Address,
			Bootstrap: addresses, InitialControllers: strings.Join(voters, ","), Wrap: n.Wrap,
			Scram:      fmt.Sprintf("SCRAM-SHA-512=[name=%s,password=%s]", admin.Options["username"], admin.Options["password"]),
			Properties: apacheProperties(file(n, "server.properties"), n.Dir),
		}
		maps.Copy(node.Properties, properties)
		node.Format(ctx, t, driver)
		nodes = append(nodes, node)
	}
	return d, nodes
}

// apacheProperties adds what only Apache Kafka needs to the configs of the formatted kvorum node in dir.
func apacheProperties(p map[string]string, dir string) map[string]string {
	delete(p, "log.dirs")
	for _, store := range []string{"ssl.keystore", "ssl.truststore"} {
		p[store+".type"], p[store+".location"] = "PEM", filepath.Join(dir, p[store+".location"])
	}
	for _, mechanism := range []string{"scram-sha-256", "scram-sha-512"} {
		p["listener.name.clients."+mechanism+".sasl.jaas.config"] = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
	}
	p["ssl.cipher.suites"] = "TLS_AES_128_GCM_SHA256" // Go prefers this suite, and Java a slower one.
	// The kernel sizes kvorum's socket buffers. Apache Kafka's fixed defaults hold about one packet of the loopback interface, which cuts its throughput with
	// small batches by more than half.
	p["socket.send.buffer.bytes"], p["socket.receive.buffer.bytes"], p["replica.socket.receive.buffer.bytes"] = "-1", "-1", "-1"
	// These are Apache Kafka's defaults, which package peer lowers.
	p["offsets.topic.num.partitions"], p["transaction.state.log.num.partitions"], p["group.initial.rebalance.delay.ms"] = "50", "50", "3000"
	return p
}
