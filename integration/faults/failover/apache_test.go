//go:build processes && linux

package failover

import (
	"strings"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// apacheWarmup is how long Apache Kafka serves the load before the first fault, so that its JIT compiler has compiled the request paths.
const apacheWarmup = time.Minute

// startApache starts Apache Kafka with the roles and the security of the kvorum topology that has as many places. It uses the default timeouts.
func (b *testbed) startApache(places []cluster.Place) {
	for i, n := range b.formatApache(places) {
		n.Wrap = places[i].Wrap
		n.Options = []string{"-Djdk.net.hosts.file=/dev/null"} // The namespaces have no DNS.
		b.machines = append(b.machines, &machine{server: n, id: n.ID, client: n.Listener})
	}
	b.prepareMachines()
	cluster.StartReady(b.secured(), b.t, b.machines...)
	if b.deployment != nil {
		b.deployment.Must(b.t.Context(), "kvorum profile create prod --command-config admin.properties -b "+strings.Join(b.Bootstrap(), ","))
	}
}

func (b *testbed) formatApache(places []cluster.Place) (nodes []*peer.Node) {
	kit := peer.Require(b.t, peer.V44)
	if len(places) == replicas {
		b.deployment, nodes = cluster.FormatApacheReference(b.t.Context(), b.t, kit, places, nil)
		return nodes
	}
	driver := kit.StartDriver(b.t)
	// These are the defaults, which package peer lowers.
	properties := map[string]string{"offsets.topic.num.partitions": "50", "transaction.state.log.num.partitions": "50"}
	q := cluster.FormatApache(b.t.Context(), b.t, kit, driver, cluster.Options{Size: replicas, Places: places, Properties: properties})
	for _, c := range q.Controllers {
		nodes = append(nodes, c.(*peer.Node))
	}
	return append(nodes, q.FormatBrokers(b.t.Context(), b.t, driver, properties, kit, kit, kit)...)
}

// restoreApache prepares the cluster for another round, which is much faster than starting and warming up a new cluster.
func (b *testbed) restoreApache() {
	b.repair()
	for _, m := range b.machines {
		if !m.Running() { // Apache Kafka exits when its only log directory is full.
			m.Start(b.t)
		}
		m.WaitReady(b.secured(), b.t)
	}
	b.requireProgress(b.load.probes, settleTime)
	b.settle()
}
