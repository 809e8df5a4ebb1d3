//go:build processes

package helm

import (
	"testing"

	kube "kvorum/integration/kit/kubernetes"
)

// layout is a value of the chart's mode.
type layout struct {
	mode    string
	first   string // the pod of the first broker
	brokers []int32
}

// inBothLayouts runs a subtest with its own cluster for each layout. The long DNS TTL extends the time for which a restarted pod is unreachable.
func inBothLayouts(t *testing.T, test func(*kubernetes, layout)) {
	for _, l := range []layout{{"combined", "kvorum-broker-0", []int32{0, 1, 2}}, {"separate", "kvorum-broker-100", []int32{100, 101, 102}}} {
		t.Run(l.mode, func(t *testing.T) { test(newKubernetesWithTTL(t, kube.KubeadmTTL), l) })
	}
}
