//go:build processes

package helm

import (
	"testing"

	"kvorum/internal/testkit/testtier"
)

const (
	render = "helm template kvorum " + chart + " -n " + namespace + " "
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
		k.sh("kubectl delete job -l 'app.kubernetes.io/instance=kvorum,app.kubernetes.io/component in (finish-scaling,rollout,apply)'")
		k.sh(render + values + more + " --show-only templates/drain.yaml" + apply)
	}
	const awaitDrain = "kubectl wait --for condition=complete --timeout 5m job/kvorum-drain"
	drain(",brokers.replicas=4") // Argo CD runs the hook before anything else exists.
	k.sh(awaitDrain)
	k.sh(render + "--no-hooks " + values + ",brokers.replicas=4" + apply)
	k.awaitRollout()
	first := k.pod("kvorum-broker-0")
	load := k.startLoad(first)

	load.StaysWritable("the rejected changes", func() {
		k.rejected(render+secrets+" --show-only templates/identity.yaml"+apply, "field is immutable")
		k.rejected(render+values+",controllers.replicas=1 --show-only templates/nodes.yaml"+apply, "updates to statefulset spec")
		drain(",mode=separate")
		k.awaitLog("job/kvorum-drain", "cannot change kvorum/layout")
	})

	load.StaysWritable("the scale-down", func() {
		drain("")
		k.sh(awaitDrain)
		k.sh(render + "--no-hooks " + values + apply)
		k.awaitRollout()
	})
	first.checkBrokers(0, 1, 2)
	load.Verify()
}
