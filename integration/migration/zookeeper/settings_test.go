//go:build processes

package zookeeper

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/config"
	"kvorum/integration/kit/cluster"
	"kvorum/migration/driver"
	"kvorum/migration/progress"
	"kvorum/migration/settings"
)

const tokenSecretKey = "delegation.token.secret.key"

// inheritedConfigs returns the broker configs that the controllers of an unsecured cluster need in order to pass preflight and verify.
func (c *Cluster) inheritedConfigs() map[string]string {
	configs := map[string]string{"log.message.timestamp.after.max.ms": "9223372036854775807"} // This is the default of Kafka 3.
	for key, value := range c.Brokers[0].Properties {
		if settings.FromZooKeeper.Setting(key) != "" {
			configs[key] = value
		}
	}
	if configs["authorizer.class.name"] != "" {
		configs["authorizer.class.name"] = config.StandardAuthorizer
	}
	return configs
}

// standby returns a function that restarts one standby controller with additional configs.
func (c commands) standby() (restart func(map[string]string)) {
	n := c.q.Controllers[(c.q.Active(c.ctx, c.t)+1)%len(c.q.Controllers)].(*cluster.Node)
	return func(configs map[string]string) {
		n.Stop(c.t)
		n.AddProperties(c.t, configs)
		cluster.StartReady(c.ctx, c.t, n)
	}
}

// followConfigAdvice gives a standby controller wrong configs, checks that each command fails, and applies the config lines that the commands print.
func (c commands) followConfigAdvice(lines ...[]string) {
	c.t.Helper()
	restart, advised := c.standby(), map[string]string{}
	restart(map[string]string{"num.partitions": "7", "log.retention.ms": "1000"})
	for _, args := range lines {
		out, err := c.migrate(args...)
		found := regexp.MustCompile(`set (\S+)=(\S+) in the controllers`).FindAllStringSubmatch(out, -1)
		if err == nil || len(found) != 2 {
			c.t.Fatalf("migrate %s: %v, want advice about two configs in:\n%s", args[0], err, out)
		}
		for _, match := range found {
			advised[match[1]] = match[2]
		}
	}
	restart(advised)
}

// withZooKeeper returns the arguments of a command that reads ZooKeeper and compares the configs.
func withZooKeeper(m commands, c *Cluster, command string) []string {
	return []string{command, "--zookeeper", c.Connect, "--password-encoder-secret-file", write(m.t, Secret), "--allow", "setting-withheld"}
}

// checkStandbySettings follows the advice of preflight and verify during dual write.
func checkStandbySettings(ctx context.Context, t *testing.T, c *Cluster, q *cluster.Quorum) {
	t.Helper()
	m := commands{ctx, t, q}
	m.followConfigAdvice(withZooKeeper(m, c, "preflight"), withZooKeeper(m, c, "verify"))
	m.must(withZooKeeper(m, c, "verify")...)
}

// checkSettingsBeforeFinalization checks that a different config or a fenced broker blocks the finalization of a migration that started automatically.
func checkSettingsBeforeFinalization(m commands, c *Cluster) {
	m.t.Helper()
	m.status("KRaft mode", func(p *progress.Progress) bool { return len(p.ZooKeeperMode) == 0 && inState(driver.DualWrite)(p) })
	finalize := []string{"finalize", "--execute", "--without-export", "--bootstrap-server", c.Brokers[1].Listener}
	m.followConfigAdvice(finalize)
	m.must("finalize", "--dry-run")

	c.KvorumBrokers[0].Stop(m.t)
	m.mustFail("broker 1: the broker is fenced", withZooKeeper(m, c, "verify")...)
	m.mustFail("broker 1: the broker is fenced", finalize...)
	m.must("finalize", "--dry-run", "--allow", "settings-broker:1")
	cluster.StartReady(m.ctx, m.t, c.KvorumBrokers[0])
	c.awaitInSync(m.ctx, m.t)
}

// checkTokenSecret checks before the metadata is copied that preflight finds a mistyped secret on a standby controller as soon as a token exists.
func (c *securedCluster) checkTokenSecret(m commands, adm *kadm.Client) token {
	m.t.Helper()
	restart, preflight := m.standby(), slices.Concat([]string{"preflight", "--allow", "setting-withheld"}, c.commandFlags(m.t))
	restart(map[string]string{tokenSecretKey: "mistyped"})
	if out := m.must(preflight...); !strings.Contains(out, "was not compared") {
		m.t.Errorf("preflight without a token:\n%s", out)
	}
	created := newToken(m.ctx, m.t, adm)
	waitUntil(m.t, "preflight to find the mistyped secret", func() bool {
		out, err := m.migrate(preflight...)
		return err != nil && strings.Contains(out, "setting:"+tokenSecretKey)
	})
	restart(map[string]string{tokenSecretKey: tokenSecret})
	if out := m.must(preflight...); strings.Contains(out, tokenSecretKey) {
		m.t.Errorf("preflight with the correct secret:\n%s", out)
	}
	return created
}

// checkOneUpgrade checks that a single feature upgrade enables ELR and keeps min.insync.replicas at 2. flags select one broker, and as selects the
// principal of the upgrade.
func checkOneUpgrade(ctx context.Context, t *testing.T, flags, as string) {
	t.Helper()
	run := func(line, want string) error {
		out, err := exec.CommandContext(ctx, cluster.Binary(t), strings.Fields(line+" "+flags)...).CombinedOutput()
		if err == nil && strings.Contains(strings.Join(strings.Fields(string(out)), " "), want) {
			return nil
		}
		return errors.Join(err, fmt.Errorf("kvorum %s: want %q in:\n%s", line, want, out))
	}
	await := func(line, want string) {
		noError(t, cluster.Until(ctx, timeout, func(context.Context) error { return run(line, want) }))
	}
	await("cluster features upgrade --dry-run "+as, "eligible.leader.replicas.version")
	noError(t, run("cluster features upgrade --execute "+as, "eligible.leader.replicas.version"))
	await("cluster features upgrade --dry-run "+as, "already at the requested levels")
	noError(t, run("topic config describe load min.insync.replicas", "min.insync.replicas 2"))
}

// checkFeatureUpgrade enables ELR as a principal that has only ALTER, while only the config files of Apache Kafka brokers set min.insync.replicas.
func (m *kraftMigration) checkFeatureUpgrade(adm *kadm.Client) {
	m.t.Helper()
	users(m.ctx, m.t, adm, "upgrader")
	m.t.Setenv("PASSWORD", passwordOf("upgrader"))
	m.must(strings.Fields("acl create --allow User:upgrader --operation alter cluster")...)
	m.must(strings.Fields("cluster features downgrade eligible.leader.replicas.version=0 --execute")...)
	m.must(strings.Fields("cluster config delete min.insync.replicas")...)
	checkOneUpgrade(m.ctx, m.t, "", "-X user=upgrader -X pass=env:PASSWORD") // The profile has one broker.
}
