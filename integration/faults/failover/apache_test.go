//go:build linux

package failover

import (
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// apacheWarmup is how long Apache Kafka serves the load before the first fault, so that its JIT compiler has compiled the request paths.
const apacheWarmup = 20 * time.Second

// startApache starts Apache Kafka with the roles and min.insync.replicas of the kvorum topology that has as many places. It uses the default timeouts,
// and neither TLS nor SASL.
func (b *testbed) startApache(places []cluster.Place) {
	for i, n := range b.formatApache(places) {
		n.Wrap, n.JVM = places[i].Wrap, n.Kit.SmallJVM()
		n.Options = []string{"-Djdk.net.hosts.file=/dev/null"} // The namespaces have no DNS.
		n.Configure(b.t)
		b.machines = append(b.machines, &machine{server: n, id: n.ID, client: n.Listener})
	}
	b.prepareMachines()
	cluster.StartReady(b.t.Context(), b.t, b.machines...)
}

func (b *testbed) formatApache(places []cluster.Place) (nodes []*peer.Node) {
	kit, combined := peer.Require(b.t, peer.V44), len(places) == replicas
	driver := kit.StartDriver(b.t)
	// These are the defaults, which package peer lowers.
	properties := map[string]string{"offsets.topic.num.partitions": "50", "transaction.state.log.num.partitions": "50"}
	if combined {
		properties["min.insync.replicas"] = "2"
	}
	q := cluster.FormatApache(b.t.Context(), b.t, kit, driver, cluster.Options{Size: replicas, Places: places, Properties: properties})
	for _, c := range q.Controllers {
		nodes = append(nodes, c.(*peer.Node))
	}
	if !combined {
		return append(nodes, q.FormatBrokers(b.t.Context(), b.t, driver, properties, kit, kit, kit)...)
	}
	for i, n := range nodes {
		n.Listener = places[i].Host + ":9092"
	}
	return nodes
}

// restoreApache prepares the cluster for another round, which is much faster than starting and warming up a new cluster.
func (b *testbed) restoreApache() {
	b.repair()
	for _, m := range b.machines {
		if !m.Running() { // Apache Kafka exits when its only log directory is full.
			m.Start(b.t)
		}
		m.WaitReady(b.t.Context(), b.t)
	}
	b.requireProgress(b.load.probes, settleTime)
	b.settle()
}
