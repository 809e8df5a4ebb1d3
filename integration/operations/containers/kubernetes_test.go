//go:build processes

package containers

import (
	"os"
	"strings"
	"testing"
)

// restart restarts a pod as a rolling update does. The pod comes back with a new address.
func (m *machine) restart(s set, pod container) {
	m.Helper()
	if len(s.preStop) > 0 {
		m.until(pod, s.preStop[1:]...) // Retry, because a replica may be briefly out of sync.
	}
	m.stop(pod)
	m.assignAddresses(pod)
	m.start(pod)
	m.until(pod, s.startupProbe[1:]...)
}

// TestKubernetes checks that the pods in the manifests form a cluster. The cluster must stay healthy and keep its records through rolling updates of
// both StatefulSets, which change the pod addresses, and through the loss of a broker's and a controller's persistent volume claim.
func TestKubernetes(t *testing.T) {
	manifests := readObjects(t)
	controllers, brokers := manifests.set(t, "controller"), manifests.set(t, "broker")
	if len(controllers.pods) != 3 || len(brokers.pods) != 3 {
		t.Fatalf("the manifests have %d controllers and %d brokers, want 3 of each", len(controllers.pods), len(brokers.pods))
	}
	m := newMachine(t, 15)
	m.issueCertificate(controllers.pods...)
	m.assignAddresses(controllers.pods...)
	m.assignAddresses(brokers.pods...)
	for i := range 3 {
		m.start(brokers.pods[i])
		m.start(controllers.pods[2-i])
	}
	for i := range 3 {
		m.until(controllers.pods[i], controllers.startupProbe[1:]...)
		m.until(brokers.pods[i], brokers.startupProbe[1:]...)
	}
	m.produceOrder(brokers.pods[0])
	for i := 2; i >= 0; i-- {
		m.restart(brokers, brokers.pods[i])
		m.checkOrder(brokers.pods[(i+1)%3])
	}
	for i := 2; i >= 0; i-- {
		m.restart(controllers, controllers.pods[i])
	}
	m.until(brokers.pods[0], "cluster", "health")

	m.lose(brokers.pods[1])
	m.start(brokers.pods[1])
	m.until(brokers.pods[1], brokers.startupProbe[1:]...)
	m.lose(controllers.pods[1])
	m.start(controllers.pods[1])
	m.until(controllers.pods[1], controllers.startupProbe[1:]...)
	m.stop(controllers.pods[0]) // The quorum now depends on the replaced controller.
	create := "compat kafka-topics --bootstrap-server localhost:9092 --create --if-not-exists --topic invoices"
	m.until(brokers.pods[1], strings.Fields(create)...)
	m.checkOrder(brokers.pods[1])
}

// lose deletes a pod and its persistent volume claim. The next pod gets a new address and an empty volume.
func (m *machine) lose(pod container) {
	m.Helper()
	m.stop(pod)
	m.assignAddresses(pod)
	for at := range pod.claims {
		if err := os.RemoveAll(m.path(pod, at)); err != nil {
			m.Fatal(err)
		}
	}
}
