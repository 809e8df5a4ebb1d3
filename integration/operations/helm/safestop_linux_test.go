//go:build processes

package helm

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	kube "kvorum/integration/kit/kubernetes"
	"kvorum/internal/testkit/testtier"
)

// tolerateFault is the change that repairs a pod after breakPod.
const tolerateFault = `--set-json 'brokers.tolerations=[{"key": "fault"}],controllers.tolerations=[{"key": "fault"}]'`

// breakPod stops a pod for good. Its successor cannot be scheduled, because its volume is on a tainted node.
func (k *kubernetes) breakPod(p pod) {
	k.Helper()
	k.sh("kubectl taint --overwrite node " + p.node() + " fault:NoSchedule")
	k.sh(p.delete("--now"))
}

func (p pod) delete(flag string) string { return "kubectl delete pod " + p.name + " " + flag }

// awaitWaiting waits until the preStop hook of a pod has recorded that it waits for a node.
func (p pod) awaitWaiting(node int32) {
	p.k.Helper()
	uid := p.uid()
	p.k.until(func() error {
		var entry struct {
			UID      string
			Stops    bool
			WaitsFor []int32 `json:"waits_for"`
		}
		text := p.k.field("configmap/kvorum-stops", ".data."+p.name)
		if json.Unmarshal([]byte(text), &entry) != nil || entry.UID != uid || !slices.Contains(entry.WaitsFor, node) {
			return fmt.Errorf("the entry of %s is %q", p.name, text)
		}
		if entry.Stops {
			p.k.Fatalf("%s stops although it waits for node %d: %s", p.name, node, text)
		}
		return nil
	})
}

// awaitSuccessor waits until another pod has replaced the pod with the UID.
func (p pod) awaitSuccessor(uid string) {
	p.k.Helper()
	p.k.until(func() error {
		if now, err := p.k.try("kubectl get pod " + p.name + " -o jsonpath={.metadata.uid}"); err != nil || now == uid {
			return fmt.Errorf("%s has not been replaced (failed: %t)", p.name, err != nil)
		}
		return nil
	})
}

// evict returns the command line that evicts the pod, as `kubectl drain` does.
func (p pod) evict() string {
	return fmt.Sprintf(`echo '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "%[1]s"}}' | `+
		"kubectl create --raw /api/v1/namespaces/%[2]s/pods/%[1]s/eviction -f -", p.name, namespace)
}

// awaitBootstrap waits until the bootstrap service routes to exactly the given pods.
func (k *kubernetes) awaitBootstrap(want ...string) {
	k.Helper()
	k.until(func() error {
		got := strings.Fields(k.field("endpointslices -l kubernetes.io/service-name=kvorum", ".items[*].endpoints[?(@.conditions.ready==true)].targetRef.name"))
		if slices.Sort(got); !slices.Equal(got, want) {
			return fmt.Errorf("the bootstrap service routes to %v, want %v", got, want)
		}
		return nil
	})
}

// TestUpgradeWhileAPodIsDown runs an unrelated upgrade, which must stop no second pod, and then one that repairs the first.
func TestUpgradeWhileAPodIsDown(t *testing.T) {
	testtier.Soak(t)
	for mode, names := range map[string][2][]string{
		"combined": {{"kvorum-broker-0"}, {"kvorum-broker-2"}},
		"separate": {{"kvorum-broker-100", "kvorum-controller-0"}, {"kvorum-broker-102", "kvorum-controller-2"}},
	} {
		t.Run(mode, func(t *testing.T) {
			k := newKubernetes(t)
			k.sh(install + "--wait --set mode=" + mode)
			broken, next := names[0], names[1]
			load := k.startLoad(k.pod(broken[0]))
			for _, name := range broken {
				k.breakPod(k.pod(name))
			}
			load.StaysWritable("the unrelated upgrade", func() {
				uid := k.pod(broken[0]).uid()
				if notes := k.sh(upgrade + `--set 'config.num\.partitions=7'`); !strings.Contains(notes, "is not ready") {
					k.Errorf("Helm does not warn of the broken pod:\n%s", notes)
				}
				for i, name := range next {
					k.pod(name).awaitWaiting(nodeID(broken[i]))
				}
				k.pod(broken[0]).awaitSuccessor(uid)
				k.awaitLog("-l app.kubernetes.io/component=rollout", next[0]+" cannot stop yet")
			})
			load.StaysWritable("the repair", func() { k.restartsAll(func() { k.sh(upgrade + tolerateFault) }) })
			k.pod(broken[0]).awaitHealth()
			load.Verify()
		})
	}
}

func nodeID(pod string) (id int32) {
	_, _ = fmt.Sscan(pod[strings.LastIndexByte(pod, '-')+1:], &id)
	return id
}

// TestRepairsGetThrough checks that no safety check blocks the upgrade that ends an outage, and that each override works.
func TestRepairsGetThrough(t *testing.T) {
	testtier.Soak(t)
	k := newKubernetes(t)
	k.sh(install + "--wait --set tieredStorage.url=file:///mnt/mistyped")
	first, second, third := k.pod("kvorum-broker-0"), k.pod("kvorum-broker-1"), k.pod("kvorum-broker-2")
	load := k.startLoad(first)
	k.rejected(first.cli()+"cluster health", "remote storage")
	load.StaysWritable("the correction of the bucket URL", func() { k.restartsAll(func() { k.sh(upgrade + "--set tieredStorage.url=") }) })

	load.StaysWritable("a faulty revision and its rollback", func() {
		k.sh(upgrade + `--set 'config.no\.such\.config=1'`)
		k.awaitLog(third.name, "no.such.config")
		k.awaitBootstrap(first.name, second.name)
		k.sh("helm rollback kvorum")
		k.awaitRollout()
	})

	k.breakPod(first)
	for _, override := range []string{third.delete("--now"), third.delete("--force"), upgrade + "--set safeStop.enabled=false"} {
		uid := third.uid()
		k.sh(third.delete("--wait=false"))
		third.awaitWaiting(0)
		k.sh(override)
		third.awaitSuccessor(uid)
		k.sh("kubectl wait --for condition=ready --timeout 5m pod/" + third.name)
	}

	k.breakPod(second)
	k.restartsAll(func() { k.sh(upgrade + "--set safeStop.enabled=true " + tolerateFault) })
	first.checkBrokers(0, 1, 2)
	load.Verify()

	k.sh(uninstall) // No pod may wait for the others.
}

// TestDisruptionsWhileAReplicaLags keeps a running broker from replicating, and then disrupts the other two.
func TestDisruptionsWhileAReplicaLags(t *testing.T) {
	testtier.Soak(t)
	k := newKubernetesWithTTL(t, kube.KubeadmTTL)
	k.sh(install + "--wait")
	lagging, second, third := k.pod("kvorum-broker-0"), k.pod("kvorum-broker-1"), k.pod("kvorum-broker-2")
	load := k.startLoad(lagging)
	load.During("the fault", func() {
		k.DropOutgoing(lagging.name, 9091)
		k.awaitBootstrap(second.name, third.name)
	})
	load.StaysWritable("the disruptions", func() {
		k.restartsAll(func() {
			k.until(func() error {
				if allowed := k.field("pdb/kvorum-broker", ".status.disruptionsAllowed"); allowed != "0" {
					return fmt.Errorf("the budget allows %s disruptions", allowed)
				}
				return nil
			})
			k.rejected(second.evict(), "disruption budget")
			k.sh("kubectl delete pod --wait=false " + second.name + " " + third.name)
			second.awaitWaiting(0)
			third.awaitWaiting(0)
			k.sh(lagging.evict()) // This ends the fault. The other two pods then become safe to stop at the same moment.
		})
	})
	lagging.checkBrokers(0, 1, 2)
	load.Verify()
}
