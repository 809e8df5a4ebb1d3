//go:build processes

package helm

import (
	"strings"
	"testing"
)

// TestInstallAndUpgrade installs the chart with its default values, runs the commands that Helm prints, and restarts all pods under load.
func TestInstallAndUpgrade(t *testing.T) {
	k := newKubernetes(t)
	if out := k.runNotes(k.sh(install)); !strings.Contains(out, "hello") {
		t.Fatalf("the commands in the notes did not consume the record:\n%s", out)
	}
	first := k.pod("kvorum-broker-0")
	load := k.startLoad(first)
	load.StaysWritable("the upgrade", func() {
		k.restartsAll(func() { k.sh(upgrade + `--set 'config.num\.partitions=7'`) })
	})
	first.checkBrokers(0, 1, 2)
	first.kvorum("topic create seven")
	first.kvorum("topic consume seven --partitions 6 --offset :end") // The partition exists only if the config has taken effect.
	load.Verify()
}
