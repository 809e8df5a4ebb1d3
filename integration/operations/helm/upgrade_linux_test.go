//go:build processes

package helm

import (
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// releaseImage is the image of the last release.
const releaseImage = "kvorum:" + cluster.LastVersion

// TestUpgradeFromRelease upgrades the chart and the image of the last release to this commit's.
func TestUpgradeFromRelease(t *testing.T) {
	testtier.Soak(t)
	inBothLayouts(t, func(k *kubernetes, l layout) {
		k.sh("helm install kvorum " + k.LoadRelease(cluster.LastRelease) + " --timeout 8m --wait --set mode=" + l.mode)
		first := k.pod(l.first)
		load := k.startLoad(first)
		check := func(wantRelease bool) {
			k.Helper()
			if image := k.field("pod/"+l.first, ".spec.containers[0].image"); (image == releaseImage) != wantRelease {
				k.Fatalf("the pods run %s, and the release is %s", image, releaseImage)
			}
			first.checkBrokers(l.brokers...)
		}
		check(true)
		load.StaysWritable("the upgrade", func() { k.restartsAll(func() { k.sh(upgrade) }) })
		check(false)
		load.Verify()
	})
}
