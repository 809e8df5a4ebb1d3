//go:build processes

package kraft

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/integration/kit/cluster"
)

// expect runs a kvorum command, checks its exit status and a part of its output, and returns its standard output.
func expect(t *testing.T, status int, want, line string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), cluster.Binary(t), strings.Fields(line)...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "XDG_CONFIG_HOME="+t.TempDir(), "KVORUM_PROFILE="), &stderr
	out, err := cmd.Output()
	all := string(out) + stderr.String()
	if cmd.ProcessState.ExitCode() != status || !strings.Contains(strings.Join(strings.Fields(all), " "), want) {
		t.Fatalf("kvorum %s: %v, want exit status %d and %q in:\n%s", line, err, status, want, all)
	}
	return string(out)
}

// TestFeatureUpgradeKeepsMinISR upgrades a migrated cluster, in which only the brokers' config files set min.insync.replicas. kafka-features sends a plain
// UpdateFeatures request, so it relies on the controller.
func TestFeatureUpgradeKeepsMinISR(t *testing.T) {
	t.Parallel()
	for name, upgrade := range map[string]string{
		"kvorum": "cluster features upgrade --execute --yes", "kafka-features": "compat kafka-features upgrade --release-version 4.4",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx := t.Context()
			// The long propagation wait makes every change visible on the brokers before its command returns.
			q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, ReleaseVersion: "3.9",
				Properties: map[string]string{"kvorum.metadata.propagation.max.wait.ms": "5000"}})
			brokers := q.FormatKvorumBrokers(ctx, t, 2, nil)
			minISR, at := map[string]string{"min.insync.replicas": "2"}, " --bootstrap-server "+brokers[0].Client
			brokers[0].AddProperties(t, minISR)
			q.RunKvorumBrokers(ctx, t, brokers)
			expect(t, 1, "broker 102 has 1 and broker 101 has 2", upgrade+at)
			brokers[1].Stop(t)
			expect(t, 1, "broker 102", upgrade+at)

			brokers[1].AddProperties(t, minISR)
			cluster.StartReady(ctx, t, brokers[1])
			expect(t, 0, "orders", "topic create orders -r 2"+at)
			expect(t, 0, "eligible.leader.replicas.version", upgrade+at)
			expect(t, 0, "already at the requested levels", "cluster features upgrade --dry-run"+at)
			expect(t, 0, "min.insync.replicas 2", "topic config describe orders min.insync.replicas"+at)
		})
	}
}

// TestControllerSettingsAreVerified saves a plan, and then changes the config file of a standby controller.
func TestControllerSettingsAreVerified(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 3, Properties: map[string]string{"delete.topic.enable": "false"}})
	standby := q.Controllers[(q.Active(ctx, t)+1)%3].(*cluster.Node)
	at, plan := " --bootstrap-controller "+strings.Join(q.Addresses, ","), filepath.Join(dir, "plan.json")
	if err := os.WriteFile(plan, []byte(expect(t, 0, "delete.topic.enable=false", "migrate kraft plan -o json"+at)), 0o600); err != nil {
		t.Fatal(err)
	}
	expect(t, 0, ".checkpoint", "quorum backup "+dir+"/backup"+at)
	backups, err := filepath.Glob(dir + "/backup/*.checkpoint")
	if err != nil || len(backups) != 1 {
		t.Fatalf("got backups %q: %v", backups, err)
	}
	verify := "migrate kraft verify " + backups[0] + at
	expect(t, 2, "configs were not compared", verify)
	expect(t, 0, "configs were not compared", verify+" --allow settings")
	expect(t, 1, "is not the output of", verify+" --plan "+standby.PropertiesFile())
	verify += " --plan " + plan
	expect(t, 0, "configs match", verify)

	standby.Stop(t)
	expect(t, 2, "cannot read the configs of controller", verify)
	standby.AddProperties(t, map[string]string{"delete.topic.enable": "true"})
	cluster.StartReady(ctx, t, standby)
	expect(t, 2, "set delete.topic.enable=false", verify)
	expect(t, 0, "but true on controller", verify+" --allow setting:delete.topic.enable")
}
