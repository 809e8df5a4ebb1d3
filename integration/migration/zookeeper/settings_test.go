package zookeeper

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/config"
	"kvorum/integration/kit/cluster"
	"kvorum/migration/settings"
)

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

// checkStandbySettings checks during dual write that preflight and verify fail while a standby controller has a different config than the brokers.
func checkStandbySettings(ctx context.Context, t *testing.T, c *Cluster, q *cluster.Quorum) {
	t.Helper()
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(Secret), 0o600); err != nil {
		t.Fatal(err)
	}
	standby, controllers := q.Controllers[(q.Active(ctx, t)+1)%len(q.Controllers)].(*cluster.Node), strings.Join(q.Addresses, ",")
	restart := func(partitions string) {
		standby.Stop(t)
		standby.AddProperties(t, map[string]string{"num.partitions": partitions})
		cluster.StartReady(ctx, t, standby)
	}
	restart("7")
	for _, command := range []string{"preflight", "verify"} {
		kvorumFails(ctx, t, "set num.partitions=1 ", "migrate", command, "--zookeeper", c.Connect, "--bootstrap-controller", controllers,
			"--password-encoder-secret-file", secret)
	}
	restart("1")
	runVerify(ctx, t, c, "--bootstrap-controller", controllers)
}
