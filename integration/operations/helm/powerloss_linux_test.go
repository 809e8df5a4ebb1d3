//go:build processes

package helm

import (
	"errors"
	"strings"
	"testing"

	"kvorum/internal/testkit/testtier"
)

// TestPowerLossDuringRollout cuts the power of the node whose broker a rollout restarts last, while the rollout restarts the first pods. Two nodes are then
// down, so writes can stall. They must resume without the lost node, and the rollout must not interrupt them again.
func TestPowerLossDuringRollout(t *testing.T) {
	testtier.Soak(t)
	inBothLayouts(t, func(k *kubernetes, l layout) {
		k.sh(install + "--wait --set mode=" + l.mode)
		first, last := k.pod(l.first), k.pod(strings.TrimSuffix(l.first, "0")+"2")
		load, node, uid := k.startLoad(first), first.node(), last.uid()
		k.restartsAll(func() {
			load.NoWriteFails("the power loss", func() {
				k.sh(upgrade + `--set 'config.num\.partitions=7'`)
				k.until(func() error {
					if now, err := k.try("kubectl get pod " + last.name + " -o jsonpath={.metadata.uid}"); err != nil || now == uid {
						return errors.Join(errors.New("the rollout has not replaced "+last.name), err)
					}
					return nil
				})
				k.PowerOff(node)
			})
			load.StaysWritable("the rest of the rollout", func() {
				k.sh("kubectl wait --for condition=Ready=Unknown --timeout 5m node/" + node)
				k.PowerOn(node)
				k.awaitRollout()
			})
		})
		first.checkBrokers(l.brokers...)
		load.Verify()
	})
}
