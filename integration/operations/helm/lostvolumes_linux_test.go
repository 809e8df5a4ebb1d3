//go:build processes

package helm

import (
	"strings"
	"testing"

	"kvorum/internal/testkit/testtier"
)

// awaitWaitingController waits until a pod reports that it needs the quorum, and checks that its server has not started.
func (k *kubernetes) awaitWaitingController(name string) {
	k.Helper()
	k.awaitLog(name, "the cluster already exists and its quorum does not respond")
	if phase := k.field("pod/"+name, ".status.phase"); phase != "Pending" {
		k.Fatalf("pod %s is %s, want Pending", name, phase)
	}
}

// TestEmptyControllersFormNoSecondQuorum loses one volume and then all volumes of combined nodes. After the documented uninstallation, it loses the volume
// of a single separate controller, and recovers the quorum as the manual describes.
func TestEmptyControllersFormNoSecondQuorum(t *testing.T) {
	testtier.Soak(t)
	const selector = " -l app.kubernetes.io/name=kvorum,app.kubernetes.io/instance=kvorum"
	k := newKubernetes(t)
	k.sh(install + "--wait")
	k.followManual("Lost volume", []int{0}, "POD", "kvorum-broker-1")
	k.awaitRollout()
	k.pod("kvorum-broker-0").checkBrokers(0, 1, 2)

	// No pod starts between the rollback and the loss, so no pod can write the record again.
	k.sh(upgrade + "--set safeStop.enabled=false")
	k.sh("helm rollback kvorum 1")
	k.sh(uninstall)
	k.sh("kubectl delete pvc" + selector)
	k.sh(install)
	for _, name := range []string{"kvorum-broker-0", "kvorum-broker-1", "kvorum-broker-2"} {
		k.awaitWaitingController(name)
	}

	k.sh(uninstall)
	k.sh("kubectl delete pvc,secret,configmap,job" + selector)
	k.sh(install + "--wait --set mode=separate,controllers.replicas=1,brokers.replicas=1,replicationFactor=1,safeStop.enabled=false")
	const controller = "kvorum-controller-0"
	broker := k.pod("kvorum-broker-100")
	broker.kvorum("topic create orders --partitions 1")
	k.sh("seq 3 | " + broker.cli() + "topic produce orders")
	k.followManual("Lost volume", []int{0}, "POD", controller)
	k.awaitWaitingController(controller)
	k.followManual("Lost volume", []int{1, 2}, "POD", controller)
	k.awaitRollout()
	broker.awaitHealth()
	if out := broker.kvorum("topic consume orders -o :end -f '<%v>'"); !strings.Contains(out, "<1><2><3>") {
		t.Errorf("the recovered cluster returned %q, want the three records", out)
	}
}
