package helm

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/internal/testtier"
)

// TestScaling follows a cluster through scale-ups, a drain that cannot finish, a scale-down together with a rolling update, and a rollback.
func TestScaling(t *testing.T) {
	testtier.Soak(t)
	k := newKubernetes(t)
	k.sh(install + "--wait --set external.type=LoadBalancer,external.domain=kafka.example.com")
	first, external := k.pod("kvorum-broker-0"), k.externalClient("kvorum.kafka.example.com:9095")
	k.sh(upgrade + "--set brokers.replicas=5")
	k.awaitRollout()
	if k.pod("kvorum-broker-0") != first {
		t.Error("scaling up restarted a broker")
	}
	k.produceOrders(external, "orders")
	first.kvorum("topic create bulk --partitions 5 --replicas 3")
	_, err := first.exec(strings.Repeat("k "+strings.Repeat("x", 100_000)+"\n", 200), "topic", "produce", "bulk", "--format", "%k %v\n", "--partition", "0")
	k.must(err)
	first.kvorum("partitions move bulk-0=2,3,4")

	k.rejected(upgrade+"--set brokers.replicas=3,scaleDown.throttle=1KB,scaleDown.maxWait=5s", "pre-upgrade hooks failed")
	k.awaitLog("kvorum-drain", "timed out after 5s")
	first.checkBrokers(0, 1, 2, 3, 4)
	first.checkNotCordoned()
	k.checkOrders(external, "orders")
	first.kvorum("partitions throttle off")

	k.sh(upgrade + `--wait --set 'brokers.replicas=3,scaleDown.throttle=50MB,scaleDown.maxWait=5m,config.num\.partitions=2'`)
	k.awaitRollout()
	first = k.pod("kvorum-broker-0")
	first.checkBrokers(0, 1, 2)
	k.checkOrders(external, "orders")

	k.sh(upgrade + "--set brokers.replicas=4")
	k.awaitRollout()
	first.checkNotCordoned()
	first.kvorum("partitions balance")
	if first.brokers()[3].Replicas == 0 {
		t.Fatal("the returning broker received no replicas")
	}

	k.sh("helm rollback kvorum --timeout 5m")
	k.awaitRollout()
	first.checkBrokers(0, 1, 2)
	k.checkOrders(external, "orders")
}

// TestRevertingAFailedScaleUp scales down while a new broker cannot start. The bootstrap service then selects a pod that refuses connections, and the job of
// the scale-up is still waiting. The test also follows the manual after `kubectl scale`, and deletes the cluster.
func TestRevertingAFailedScaleUp(t *testing.T) {
	testtier.Soak(t)
	k := newKubernetes(t)
	k.sh(install + "--wait")
	k.createClaim("data-kvorum-broker-4", nil)
	dir, err := k.claimDir("data-kvorum-broker-4")
	k.must(err)
	k.must(os.WriteFile(filepath.Join(dir, "kvorum"), nil, 0o644)) // A file in place of the log directory stops the format container.
	k.sh(upgrade + "--set brokers.replicas=5")
	k.sh("kubectl wait --for create pod/kvorum-broker-3 && kubectl wait --for condition=ready --timeout 5m pod/kvorum-broker-3")
	k.awaitLog("kvorum-finish-", "broker 4 is not running")
	first := k.pod("kvorum-broker-0")
	k.produceOrders(first.exec, "orders")

	k.sh(upgrade + "--set brokers.replicas=3,scaleDown.maxWait=3m")
	k.awaitRollout()
	first.checkBrokers(0, 1, 2)
	k.checkOrders(first.exec, "orders")

	k.sh("kubectl scale statefulset/kvorum-broker --replicas 4")
	k.awaitRollout()
	k.rejected(upgrade+"--set brokers.replicas=3", "conflict")
	k.sh(upgrade + "--set brokers.replicas=3 --force-conflicts")
	k.awaitRollout()
	first.checkBrokers(0, 1, 2)

	k.createClaim("sibling", object{"app.kubernetes.io/instance": "kvorum", "app.kubernetes.io/name": "postgresql"})
	k.sh("helm uninstall kvorum --wait --cascade foreground")
	k.rejected(install+"--set mode=separate", `see "Uninstallation"`)
	k.sh("kubectl delete pvc,secret,configmap,job -l app.kubernetes.io/name=kvorum,app.kubernetes.io/instance=kvorum")
	const unrelated = "persistentvolumeclaim/data-kvorum-broker-4\npersistentvolumeclaim/sibling\nconfigmap/kube-root-ca.crt\n"
	if left := k.sh("kubectl get pvc,secret,configmap,job -o name"); left != unrelated {
		t.Errorf("the namespace still has:\n%s\nwant only:\n%s", left, unrelated)
	}
	k.sh(install + "--set mode=separate --dry-run=server")
}

func (k *kubernetes) createClaim(name string, labels object) {
	k.Helper()
	k.must(k.call("POST", core("persistentvolumeclaims"), object{"metadata": object{"name": name, "labels": labels}, "spec": object{
		"accessModes": []string{"ReadWriteOnce"}, "resources": object{"requests": object{"storage": "100Gi"}},
	}}, nil))
}

func (p *pod) checkNotCordoned() {
	p.k.Helper()
	if out := p.kvorum("cluster log-dirs"); strings.Contains(out, "cordoned") {
		p.k.Fatalf("a broker is still cordoned:\n%s", out)
	}
}
