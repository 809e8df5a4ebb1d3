//go:build processes

package helm

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"kvorum/admin/cluster"
)

// pod refers to whichever pod currently has the name.
type pod struct {
	k    *kubernetes
	name string
}

func (k *kubernetes) pod(name string) pod { return pod{k, name} }

// uid changes when the pod is created again.
func (p pod) uid() string { return p.k.field("pod/"+p.name, ".metadata.uid") }

func (p pod) node() string { return p.k.field("pod/"+p.name, ".spec.nodeName") }

// cli returns the start of a command line that runs kvorum in the pod, with the profile that the chart provides.
func (p pod) cli() string { return "kubectl exec -i " + p.name + " -c kvorum -- kvorum " }

// kvorum runs a command in the pod that must succeed.
func (p pod) kvorum(command string) string {
	p.k.Helper()
	return p.k.sh(p.cli() + command)
}

// brokers returns the registered brokers.
func (p pod) brokers() (brokers []cluster.BrokerInfo) {
	p.k.Helper()
	p.k.must(json.Unmarshal([]byte(p.kvorum("cluster brokers -o json")), &brokers))
	return brokers
}

// awaitHealth waits until `kvorum cluster health` finds no problem.
func (p pod) awaitHealth() {
	p.k.Helper()
	p.k.until(func() error {
		_, err := p.k.try(p.cli() + "cluster health")
		return err
	})
}

// checkBrokers checks that the cluster is healthy and has exactly the given brokers, each in the zone of its pod's node.
func (p pod) checkBrokers(want ...int32) {
	p.k.Helper()
	p.awaitHealth()
	var got []int32
	for _, b := range p.brokers() {
		got = append(got, b.ID)
		node := p.k.pod(fmt.Sprintf("kvorum-broker-%d", b.ID)).node()
		if zone := p.k.field("node/"+node, `.metadata.labels.topology\.kubernetes\.io/zone`); b.Rack != zone {
			p.k.Errorf("broker %d on %s has rack %q, want %q", b.ID, node, b.Rack, zone)
		}
	}
	if !slices.Equal(got, want) {
		p.k.Fatalf("the cluster has brokers %v, want %v", got, want)
	}
}

// podUIDs returns the UIDs of the pods of all brokers and controllers.
func (k *kubernetes) podUIDs() []string {
	k.Helper()
	return strings.Fields(k.field("pods -l kvorum/layout", ".items[*].metadata.uid"))
}

// restartsAll runs an action and waits for the rollout, which must replace the pod of every broker and controller.
func (k *kubernetes) restartsAll(action func()) {
	k.Helper()
	before := k.podUIDs()
	action()
	k.awaitRollout()
	if slices.ContainsFunc(k.podUIDs(), func(uid string) bool { return slices.Contains(before, uid) }) {
		k.Fatal("the rollout did not replace every pod")
	}
}
