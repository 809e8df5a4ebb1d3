package helm

import (
	"testing"

	"kvorum/internal/testtier"
)

const (
	render = "helm template kvorum $CHART -n " + namespace + " "
	apply  = " | kubectl apply -f -"
)

// TestRenderedManifests follows the manual's procedure for tools that render the chart without access to the cluster.
func TestRenderedManifests(t *testing.T) {
	testtier.Soak(t)
	k := newKubernetes(t)
	k.createSecrets()
	secrets := "--set tls.caSecret=kafka-ca,tls.raftCASecret=kafka-raft-ca,security.adminSecret=kafka-admin"
	values := secrets + ",clusterId=hG3xW7bqRkKq2m0yN5vUsA"
	drain := func(more string) {
		k.sh("kubectl delete job kvorum-drain --ignore-not-found")
		k.sh("kubectl delete job -l app.kubernetes.io/instance=kvorum,app.kubernetes.io/component=finish-scaling")
		k.sh(render + values + more + " --show-only templates/drain.yaml" + apply)
	}
	const awaitDrain = "kubectl wait --for condition=complete --timeout 5m job/kvorum-drain"
	drain(",brokers.replicas=4") // Argo CD runs the hook before anything else exists.
	k.sh(awaitDrain)
	k.sh(render + "--no-hooks " + values + ",brokers.replicas=4" + apply)
	k.awaitRollout()
	first := k.pod("kvorum-broker-0")
	k.produceOrders(first.exec, "orders")

	k.rejected(render+secrets+" --show-only templates/identity.yaml"+apply, "field is immutable")
	k.rejected(render+values+",controllers.replicas=1 --show-only templates/nodes.yaml"+apply, "updates to statefulset spec")
	drain(",mode=separate")
	k.awaitLog("kvorum-drain", "cannot change kvorum/layout")

	drain("")
	k.sh(awaitDrain)
	k.sh(render + "--no-hooks " + values + apply)
	k.awaitRollout()
	first.checkBrokers(0, 1, 2)
	k.checkOrders(first.exec, "orders")
}

// TestUnsecuredSingleNode installs the smallest cluster, and checks that its data survives an upgrade.
func TestUnsecuredSingleNode(t *testing.T) {
	testtier.Soak(t)
	k := newKubernetes(t)
	k.runNotes(k.sh(install + "--set brokers.replicas=1,controllers.replicas=1,replicationFactor=1,security.enabled=false,rack.enabled=false"))
	k.produceOrders(k.pod("kvorum-broker-0").exec, "payments")
	k.sh(upgrade + "--set console.enabled=false")
	k.awaitRollout()
	k.checkOrders(k.pod("kvorum-broker-0").exec, "payments")
}
