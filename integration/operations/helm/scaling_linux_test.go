//go:build processes

package helm

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/internal/testkit/testtier"
)

// TestScaling follows a cluster through scale-ups, a drain that cannot finish, a scale-down together with a rolling update, and a rollback.
func TestScaling(t *testing.T) {
	testtier.Soak(t)
	k := newKubernetes(t)
	k.sh(install + "--wait --set external.type=LoadBalancer,external.domain=kafka.example.com")
	first, external := k.pod("kvorum-broker-0"), k.externalClient("kvorum.kafka.example.com:9095")
	k.write("ca.crt", k.clientCA(first))
	uid, load := first.uid(), k.startLoad(first)
	load.StaysWritable("the scale-up", func() {
		k.sh(upgrade + "--set brokers.replicas=5")
		k.awaitRollout()
	})
	if first.uid() != uid {
		t.Error("scaling up restarted a broker")
	}
	k.produceOrders(external, "orders")
	first.kvorum("topic create bulk --partitions 5 --replicas 3")
	k.write("bulk", strings.Repeat(strings.Repeat("x", 100_000)+"\n", 200))
	first.kvorum("topic produce bulk --partition 0 < bulk")
	first.kvorum("partitions move bulk-0=2,3,4")

	load.StaysWritable("the drain that times out", func() {
		k.rejected(upgrade+"--set brokers.replicas=3,scaleDown.throttle=1KB,scaleDown.maxWait=5s", "pre-upgrade hooks failed")
		k.awaitLog("job/kvorum-drain", "timed out after 5s")
		first.checkBrokers(0, 1, 2, 3, 4)
		first.checkNotCordoned()
		k.checkOrders(external, "orders")
		first.kvorum("partitions throttle off")
	})

	load.StaysWritable("the scale-down with a rolling update", func() {
		k.restartsAll(func() {
			k.sh(upgrade + `--wait --set 'brokers.replicas=3,scaleDown.throttle=50MB,scaleDown.maxWait=5m,config.num\.partitions=2'`)
		})
	})
	first.checkBrokers(0, 1, 2)
	k.checkOrders(external, "orders")

	load.StaysWritable("the return of a broker", func() {
		k.sh(upgrade + "--set brokers.replicas=4")
		k.awaitRollout()
		first.checkNotCordoned()
		first.kvorum("partitions balance")
	})
	if first.brokers()[3].Replicas == 0 {
		t.Fatal("the returning broker received no replicas")
	}

	load.StaysWritable("the rollback", func() {
		k.sh("helm rollback kvorum --timeout 8m")
		k.awaitRollout()
	})
	first.checkBrokers(0, 1, 2)
	k.checkOrders(external, "orders")
	load.Verify()
}

// TestRevertingAFailedScaleUp scales down while a new broker cannot start, and the job of the scale-up is still waiting. The test also follows the manual after
// `kubectl scale`, and deletes the cluster.
func TestRevertingAFailedScaleUp(t *testing.T) {
	testtier.Soak(t)
	k := newKubernetes(t)
	// The new brokers' volumes are on different nodes, so that both pods can be scheduled.
	k.createClaim("data-kvorum-broker-3", "kvorum", "node1-16")
	k.createClaim("data-kvorum-broker-4", "kvorum", "node2-16")
	k.OnNode("node2", "touch /var/volumes/16/kvorum") // A file in place of the log directory stops the format container.
	k.createClaim("sibling", "postgresql", "node3-16")
	k.sh(install + "--wait")
	first := k.pod("kvorum-broker-0")
	load := k.startLoad(first)

	load.StaysWritable("the failed scale-up and its reversal", func() {
		k.sh(upgrade + "--set brokers.replicas=5")
		k.sh("kubectl wait --for create pod/kvorum-broker-3 && kubectl wait --for condition=ready --timeout 5m pod/kvorum-broker-3")
		k.awaitLog("-l app.kubernetes.io/component=finish-scaling", "broker 4 is not running")
		k.produceOrders(first.client, "orders")
		k.sh(upgrade + "--set brokers.replicas=3,scaleDown.maxWait=3m")
		k.awaitRollout()
	})
	first.checkBrokers(0, 1, 2)
	k.checkOrders(first.client, "orders")

	load.StaysWritable("kubectl scale and its reversal", func() {
		k.sh("kubectl scale statefulset/kvorum-broker --replicas 4")
		k.awaitRollout()
		k.rejected(upgrade+"--set brokers.replicas=3", "conflict")
		k.sh(upgrade + "--set brokers.replicas=3 --force-conflicts")
		k.awaitRollout()
	})
	first.checkBrokers(0, 1, 2)
	load.Verify()

	k.sh(uninstall)
	k.rejected(install+"--set mode=separate", `see "Uninstallation"`)
	k.sh("kubectl delete pvc,secret,configmap,job -l app.kubernetes.io/name=kvorum,app.kubernetes.io/instance=kvorum")
	const unrelated = "persistentvolumeclaim/sibling\nconfigmap/kube-root-ca.crt\n"
	if left := k.sh("kubectl get pvc,secret,configmap,job -o name"); left != unrelated {
		t.Errorf("the namespace still has:\n%s\nwant only:\n%s", left, unrelated)
	}
	k.sh(install + "--set mode=separate --dry-run=server")
}

// createClaim creates a PersistentVolumeClaim with the labels of an application in the release kvorum. Call it before the installation, which
// selects volumes at random.
func (k *kubernetes) createClaim(name, application, volume string) {
	k.Helper()
	k.write("claim.yaml", fmt.Sprintf(`
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: %s, labels: {app.kubernetes.io/instance: kvorum, app.kubernetes.io/name: %s}}
spec: {volumeName: %s, accessModes: [ReadWriteOnce], resources: {requests: {storage: 100Gi}}}
`, name, application, volume))
	k.Must("kubectl create -f claim.yaml && kubectl wait --for jsonpath={.status.phase}=Bound --timeout 5m -f claim.yaml")
}

func (p pod) checkNotCordoned() {
	p.k.Helper()
	if out := p.kvorum("cluster log-dirs"); strings.Contains(out, "cordoned") {
		p.k.Fatalf("a broker is still cordoned:\n%s", out)
	}
}
