//go:build processes

package zookeeper

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	client "github.com/go-zookeeper/zk"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/migrate"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/integration/kit/tiering"
	"kvorum/internal/testkit/testtier"
	"kvorum/migration"
	"kvorum/migration/driver"
	"kvorum/migration/progress"
	"kvorum/migration/znode"
)

const (
	advisedRecords = 20
	ordersPath     = znode.TopicsPath + "/orders"
)

// advisedCluster is a cluster of two brokers in ZooKeeper mode, whose topic "orders" must keep its records under all advice.
type advisedCluster struct {
	*Cluster
	t      *testing.T
	z      *bareZooKeeper
	adm    *kadm.Client
	flags  migrate.Migration
	quorum *cluster.Quorum // the controllers that the plan checks, if any
}

func startAdvised(t *testing.T, properties map[string]string) *advisedCluster {
	t.Helper()
	ctx := t.Context()
	c := &advisedCluster{Cluster: StartWith(ctx, t, 2, properties), t: t}
	raw, _, err := client.Connect([]string{c.ZooKeeper.Address}, time.Minute, client.WithLogInfo(false))
	noError(t, err)
	t.Cleanup(raw.Close)
	c.z, c.adm = &bareZooKeeper{connect: c.Connect, raw: raw}, kadm.NewClient(c.Client(t, kgo.MetadataMinAge(50*time.Millisecond)))
	c.flags = migrate.Migration{ZooKeeper: c.Connect, PasswordSecret: Secret, Timeout: 3 * time.Second}
	c.createTopic("orders", "[1,2]")
	c.produce()
	return c
}

func (c *advisedCluster) produce() {
	producer := c.Client(c.t, kgo.DefaultProduceTopic("orders"))
	for i := range uint64(advisedRecords) {
		noError(c.t, producer.ProduceSync(c.t.Context(), &kgo.Record{Value: binary.BigEndian.AppendUint64(nil, i)}).FirstErr())
	}
}

func (c *advisedCluster) follow(cases []adviceCase[*advisedCluster]) {
	followAdvice(c.t, c, cases, func(ctx context.Context) ([]migration.Finding, error) {
		p, err := c.flags.Plan(ctx)
		if err != nil {
			return nil, err
		}
		return p.Findings, nil
	}, c.checkRecords)
}

func (c *advisedCluster) checkRecords() {
	c.awaitInSync(c.t.Context(), c.t)
	if seen := readBack(c.t.Context(), c.t, c.Cluster, "orders"); len(seen) != advisedRecords {
		c.t.Fatalf("the topic has %d records, want %d", len(seen), advisedRecords)
	}
}

// createTopic creates a topic with one partition on the given replicas.
func (c *advisedCluster) createTopic(name, replicas string) {
	c.z.create(c.t, znode.TopicConfigPath(name), `{"version":1,"config":{}}`)
	c.z.create(c.t, znode.TopicPath(name), `{"version":1,"partitions":{"0":`+replicas+`}}`)
	waitUntil(c.t, "topic "+name, func() bool {
		ends, err := c.adm.ListEndOffsets(c.t.Context(), name)
		return err == nil && ends.Error() == nil && len(ends[name]) == 1
	})
}

func (c *advisedCluster) get(path string) string {
	data, _, err := c.z.raw.Get("/kafka" + path)
	noError(c.t, err)
	return string(data)
}

func (c *advisedCluster) delete(path string) { noError(c.t, c.z.raw.Delete("/kafka"+path, -1)) }

// electController deletes /controller and waits for the next controller.
func (c *advisedCluster) electController() {
	epoch := c.get(znode.ControllerEpochPath)
	c.delete(znode.ControllerPath)
	waitUntil(c.t, "a new controller", func() bool { return c.get(znode.ControllerEpochPath) != epoch })
}

// claim replaces /controller as a KRaft controller does.
func (c *advisedCluster) claim(epoch int) {
	const path = "/kafka" + znode.ControllerPath
	_, err := c.z.raw.Multi(&client.DeleteRequest{Path: path, Version: -1}, &client.CreateRequest{Path: path, Acl: client.WorldACL(client.PermAll),
		Data: fmt.Appendf(nil, `{"version":2,"brokerid":3001,"timestamp":"1","kraftControllerEpoch":%d}`, epoch)})
	noError(c.t, err)
}

// restartWith restarts nodes with changed configs. The value "" removes a config.
func restartWith(t *testing.T, changes map[string]string, nodes ...*peer.Node) {
	t.Helper()
	for _, n := range nodes {
		n.Stop(t)
		n.Properties = maps.Clone(n.Properties)
		maps.Copy(n.Properties, changes)
		maps.DeleteFunc(n.Properties, func(_, value string) bool { return value == "" })
		n.Configure(t)
	}
	cluster.StartReady(t.Context(), t, nodes...)
}

// ordersMetadata returns the path of a replica's partition.metadata, and the topic ID in it. The ID is "" until the broker has written the file.
func ordersMetadata(b *peer.Node, partition int) (path, id string) {
	path = filepath.Join(b.DataDir(), fmt.Sprint("orders-", partition), "partition.metadata")
	text, _ := os.ReadFile(path)
	_, id, _ = strings.Cut(string(text), "topic_id: ")
	return path, strings.TrimSpace(id)
}

// dropTopicID rewrites the znode as a tool from before topic IDs does. The returned function restores the ID as the plan advises.
func (c *advisedCluster) dropTopicID(partitions string) (repair func()) {
	c.z.set(c.t, ordersPath, `{"version":1,"partitions":`+partitions+`}`)
	return func() {
		_, id := ordersMetadata(c.Brokers[0], 0)
		c.z.set(c.t, ordersPath, `{"version":1,"topic_id":"`+id+`","partitions":`+partitions+`}`)
		c.electController()
	}
}

// assignNewTopicID lets a new controller generate the missing ID.
func (c *advisedCluster) assignNewTopicID() {
	c.electController()
	waitUntil(c.t, "a new topic ID", func() bool { return strings.Contains(c.get(ordersPath), "topic_id") })
}

// TestWrongTopicIDBlocksTheMigration follows the advice about topics. It then starts a migration with a wrong topic ID and without a preflight. The
// controller must wait for the repair, and the topic must keep its records.
func TestWrongTopicIDBlocksTheMigration(t *testing.T) {
	ctx, c := t.Context(), startAdvised(t, nil)
	c.follow(topicAdvice)
	repair := c.dropTopicID(`{"0":[1,2],"1":[1,2]}`)
	c.assignNewTopicID()
	q := c.Controllers(ctx, t, 1, nil)
	for i := range c.Brokers {
		c.beginMigrating(ctx, t, q, i)
	}
	m := commands{ctx, t, q}
	m.status("the wrong topic ID to be reported", func(p *progress.Progress) bool { return strings.Contains(p.Error, "4 replicas reject") })
	if znode.Decode(read(ctx, t, c.Cluster)).Claimed() {
		t.Fatal("the controller has claimed ZooKeeper")
	}
	repair()
	m.status("dual write", func(p *progress.Progress) bool { return inState(driver.DualWrite)(p) && len(p.Told) == len(c.Brokers) })
	_, err := c.adm.CreateTopic(ctx, 1, 2, nil, "after")
	noError(t, err)
	for _, b := range c.Brokers { // A broker that has the new topic has processed the controller's first request.
		waitUntil(t, "the new topic", func() bool { _, err := os.Stat(filepath.Join(b.DataDir(), "after-0")); return err == nil })
	}
	c.checkRecords()
	c.checkVerifyReportsLag(q)
	c.rollBackWithoutControllers(q)
}

// rollBackWithoutControllers follows the manual's procedure for controllers that cannot be started.
func (c *advisedCluster) rollBackWithoutControllers(q *cluster.Quorum) {
	cluster.Kill(q.Controllers...)
	c.delete(znode.MigrationPath)
	c.electController()
	c.createTopic("rolled-back", "[2,1]")
	if seen := readBack(c.t.Context(), c.t, c.Cluster, "orders"); len(seen) != advisedRecords {
		c.t.Errorf("the topic has %d records after the rollback, want %d", len(seen), advisedRecords)
	}
}

// checkVerifyReportsLag fences dual write, so that ZooKeeper matches the log at its own offset but lacks a later topic.
func (c *advisedCluster) checkVerifyReportsLag(q *cluster.Quorum) {
	c.useControllers(q)
	c.z.set(c.t, znode.ControllerEpochPath, "1000")
	_, err := c.adm.CreateTopic(c.t.Context(), 1, 1, nil, "unwritten")
	noError(c.t, err)
	got, err := c.flags.Verify(c.t.Context(), "")
	noError(c.t, err)
	if !strings.Contains(fmt.Sprint(got.Differences), znode.TopicPath("unwritten")) {
		c.t.Errorf("verify does not report the topic that ZooKeeper lacks: %+v", got)
	}
}

func TestAdviceForZNodesAndControllers(t *testing.T) {
	testtier.Soak(t)
	startAdvised(t, nil).follow(slices.Concat(znodeAdvice, controllerAdvice))
}

func TestAdviceForBrokers(t *testing.T) {
	testtier.Soak(t)
	startAdvised(t, map[string]string{"offsets.topic.replication.factor": "2"}).follow(brokerAdvice)
}

func TestAdviceForTieredStorage(t *testing.T) {
	testtier.Soak(t)
	plugin := tiering.PluginAt(peer.Require(t, peer.V39).TieredStoragePlugin(t))
	startAdvised(t, tiering.NewDirectory(t).Properties(tiering.Prompt, tiering.CatalogOn(2), plugin)).follow(tieredAdvice)
}
