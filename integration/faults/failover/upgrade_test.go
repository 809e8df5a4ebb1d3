//go:build linux

package failover

import (
	"bytes"
	"slices"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// lastSlowRelease is the last release without fast failover.
const lastSlowRelease = "9e5e26f"

// TestUpgradeToFastFailover upgrades the reference cluster under load. The last old broker vanishes before its upgrade, and must keep its session timeout.
func TestUpgradeToFastFailover(t *testing.T) {
	testtier.Soak(t)
	b := startTestbed(t, lastSlowRelease, reference)
	upgrade := func(n *cluster.Node) {
		n.Stop(t)
		n.Binary = cluster.Binary(t)
		n.Start(t)
		b.awaitRecovery()
	}
	upgrade(b.deployment.Nodes[0])
	upgrade(b.deployment.Nodes[1])
	b.checkNotLogged(fencingMessage)
	vanish(b, target{victims: b.machines[2:]})
	b.requireProgress(b.load.probes, settleTime)
	if !slices.ContainsFunc(b.machines[:2], func(m *machine) bool { return bytes.Contains(b.readLog(m), []byte(sessionExpiredMessage)) }) {
		t.Error("the old broker was fenced before its session expired")
	}
	b.repair()
	b.awaitRecovery()
	upgrade(b.deployment.Nodes[2])
	b.checkNotLogged(demotingMessage)
	b.checkHistory()
}
