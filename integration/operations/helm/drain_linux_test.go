//go:build processes

package helm

import (
	"errors"
	"strings"
	"testing"

	"kvorum/internal/testkit/testtier"
)

// TestDrainingEveryNode drains the nodes in turn, as an upgrade of Kubernetes does. Each drain starts as soon as the previous node is uncordoned, so only the
// chart protects the partitions and the quorum.
func TestDrainingEveryNode(t *testing.T) {
	testtier.Soak(t)
	inBothLayouts(t, func(k *kubernetes, l layout) {
		k.sh(install + "--wait --set mode=" + l.mode)
		first := k.pod(l.first)
		load := k.startLoad(first)
		load.StaysWritable("the drains", func() {
			k.restartsAll(func() {
				for _, node := range nodes {
					k.sh("kubectl drain " + node + " --ignore-daemonsets --delete-emptydir-data --timeout 8m")
					load.StaysWritable("the absence of "+node, k.awaitUnschedulablePod) // The pod's local volume is on the cordoned node.
					k.sh("kubectl uncordon " + node)
				}
			})
		})
		first.checkBrokers(l.brokers...)
		load.Verify()
	})
}

func (k *kubernetes) awaitUnschedulablePod() {
	k.Helper()
	k.until(func() error {
		if !strings.Contains(k.field("pods -l kvorum/layout", ".items[*].status.conditions[*].reason"), "Unschedulable") {
			return errors.New("no pod is unschedulable")
		}
		return nil
	})
}
