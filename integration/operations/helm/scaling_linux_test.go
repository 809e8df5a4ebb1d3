package helm

import (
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

func (p *pod) checkNotCordoned() {
	p.k.Helper()
	if out := p.kvorum("cluster log-dirs"); strings.Contains(out, "cordoned") {
		p.k.Fatalf("a broker is still cordoned:\n%s", out)
	}
}
