//go:build processes

package helm

import (
	"fmt"
	"testing"

	kube "kvorum/integration/kit/kubernetes"
)

// TestUnsecuredSingleNode installs the smallest cluster, and checks that its data survives an upgrade. Writes stall while the only broker restarts.
//
//kvorum:gate
func TestUnsecuredSingleNode(t *testing.T) {
	k := newKubernetes(t)
	k.runNotes(k.sh(install + "--set brokers.replicas=1,controllers.replicas=1,replicationFactor=1,security.enabled=false,rack.enabled=false"))
	k.pod("kvorum-broker-0").kvorum(fmt.Sprintf("topic create %s --partitions %d", kube.LoadTopic, kube.LoadPartitions))
	load := kube.StartLoad(t, k.ClientOptions(&kube.Application{Bootstrap: bootstrapService})...)
	load.NoWriteFails("the upgrade", func() {
		k.restartsAll(func() { k.sh(upgrade + "--set console.enabled=false") })
	})
	load.Verify()
}
