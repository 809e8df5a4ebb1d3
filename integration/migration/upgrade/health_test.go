//go:build processes

package upgrade

import (
	"strings"
	"testing"

	"kvorum/integration/kit/cluster"
)

// TestHealthPassesAtEachStepOfARollingUpgrade runs this release's health check against controllers that reject it, so that only the brokers can relay their
// problems.
func TestHealthPassesAtEachStepOfARollingUpgrade(t *testing.T) {
	before, _ := previous(t)
	ctx, after := t.Context(), cluster.Binary(t)
	d := cluster.FormatSixProcesses(ctx, t, before)
	d.Shell = cluster.NewShell(t, after, nil, 9091)
	const login = `org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="secret" user_node="secret";`
	for _, n := range d.Nodes {
		n.AddProperties(t, map[string]string{
			"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "sasl.mechanism.controller.protocol": "PLAIN",
			"listener.name.controller.sasl.enabled.mechanisms": "PLAIN", "listener.name.controller.plain.sasl.jaas.config": login,
		})
	}
	d.Start(ctx)
	if out := d.Must(ctx, "kvorum cluster health"); strings.Count(out, "warning: controller ") != len(d.Controllers)-1 {
		t.Errorf("before the upgrade, the health check does not warn about each standby:\n%s", out)
	}
	for _, n := range d.Nodes {
		n.Stop(t)
		n.Binary = after
		n.Start(t)
		d.AwaitHealthy(ctx)
	}
	if out := d.Must(ctx, "kvorum cluster health"); strings.Contains(out, "unknown") {
		t.Errorf("after the upgrade, the health check prints:\n%s", out)
	}
}
