//go:build processes

package zookeeper

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/migration/brokerconfig"
)

// firstController is the node ID of the first controller. Broker IDs start at 1.
const firstController = 3001

// Controllers formats and starts a quorum of n kvorum controllers to migrate this cluster to.
func (c *Cluster) Controllers(ctx context.Context, t testing.TB, n int, properties map[string]string) *cluster.Quorum {
	t.Helper()
	meta, err := kadm.NewClient(c.Client(t)).BrokerMetadata(ctx)
	if err != nil {
		t.Fatal(err)
	}
	o := cluster.Options{
		Size: n, FirstID: firstController, ClusterID: meta.Cluster, Scram: c.Scram,
		Properties: map[string]string{
			"zookeeper.metadata.migration.enable": "true",
			"zookeeper.connect":                   c.Connect,
			"zookeeper.session.timeout.ms":        "6000",
			"password.encoder.secret":             Secret,
			"inter.broker.listener.name":          "PLAINTEXT",
		},
	}
	if c.Steps != nil {
		clear(o.Properties)
	} else if c.ClientOpts == nil {
		maps.Copy(o.Properties, c.inheritedConfigs())
	}
	maps.Copy(o.Properties, properties)
	return cluster.StartKvorum(ctx, t, o)
}

// Migrate restarts broker i (with ID i+1) in ZooKeeper mode with the configs for a migration to q. It waits until the broker is ready and all
// replicas are in sync.
func (c *Cluster) Migrate(ctx context.Context, t testing.TB, q *cluster.Quorum, i int) {
	t.Helper()
	c.beginMigrating(ctx, t, q, i)
	c.Brokers[i].WaitReady(ctx, t)
	c.awaitInSync(ctx, t)
}

// awaitInSync waits until all replicas are in sync. A rolling restart does this before each broker, so that the broker's partitions can fail over.
func (c *Cluster) awaitInSync(ctx context.Context, t testing.TB) {
	t.Helper()
	client := c.Client(t, kgo.MetadataMinAge(50*time.Millisecond))
	defer client.Close()
	inSync(ctx, t, kadm.NewClient(client))
}

// beginMigrating is like Migrate, but does not wait for the broker.
func (c *Cluster) beginMigrating(ctx context.Context, t testing.TB, q *cluster.Quorum, i int) {
	t.Helper()
	b := c.Brokers[i]
	b.Stop(t)
	b.Configure(t) // resets the config to ZooKeeper mode, regardless of the previous mode
	c.convert(ctx, t, b, brokerconfig.Migration, q.Voters())
	b.Start(t)
}

// convert edits a broker's properties as c.Steps specifies, or runs nextStep if the cluster has no plan. Only the first step needs voters.
func (c *Cluster) convert(ctx context.Context, t testing.TB, b *peer.Node, to brokerconfig.Target, voters string) {
	t.Helper()
	if c.Steps == nil {
		nextStep(ctx, t, b, to, "--controllers="+voters)
		return
	}
	text, err := os.ReadFile(b.PropertiesFile())
	noError(t, err)
	lines := strings.Split(string(text), "\n")
	step := map[brokerconfig.Target]int{brokerconfig.Migration: 2, brokerconfig.ApacheKRaft: 3, brokerconfig.Kvorum: 5}[to]
	for _, change := range c.Steps[step].Nodes {
		if change.Node != fmt.Sprint("broker ", b.ID) {
			continue
		}
		for _, changed := range slices.Concat(change.Remove, change.Add) {
			name, _, _ := strings.Cut(changed, "=")
			lines = slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, name+"=") })
		}
		lines = append(lines, change.Add...)
	}
	filled := regexp.MustCompile(`ID@HOST:PORT.*`).ReplaceAllLiteralString(strings.Join(lines, "\n"), voters)
	noError(t, os.WriteFile(b.PropertiesFile(), []byte(filled+"\n"), 0o644))
}

// nextStep converts a broker's properties for the next migration step with `kvorum migrate broker-config`, as an operator would.
func nextStep(ctx context.Context, t testing.TB, b *peer.Node, to brokerconfig.Target, args ...string) {
	t.Helper()
	file := b.PropertiesFile()
	args = append([]string{"migrate", "broker-config", file, "--to", string(to), "--out", file + ".next", "--overwrite"}, args...)
	if out, err := exec.CommandContext(ctx, cluster.Binary(t), args...).CombinedOutput(); err != nil {
		t.Fatalf("kvorum %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	if err := os.Rename(file+".next", file); err != nil {
		t.Fatal(err)
	}
}

// TakeOver stops broker i and starts a kvorum broker on its log directories, with the same ID and listener. It waits until the new broker is ready.
func (c *Cluster) TakeOver(ctx context.Context, t testing.TB, i int) *cluster.Node {
	t.Helper()
	b := c.Brokers[i]
	b.Stop(t)
	c.convert(ctx, t, b, brokerconfig.Kvorum, "")
	n := &cluster.Node{ID: b.ID, Binary: cluster.Binary(t), Dir: b.Dir, Client: b.Listener}
	cluster.StartReady(ctx, t, n)
	c.KvorumBrokers = append(c.KvorumBrokers, n)
	return n
}
