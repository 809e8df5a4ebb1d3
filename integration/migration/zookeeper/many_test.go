//go:build processes

package zookeeper

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
	"kvorum/migration/driver"
)

// TestMigrateMany migrates three real brokers with KVORUM_MIGRATION_PARTITIONS partitions of replication factor 1, and logs how long each phase
// takes. The published results use 20,000 partitions. The test is skipped if the variable is not set.
func TestMigrateMany(t *testing.T) {
	testtier.Manual(t, "KVORUM_MIGRATION_PARTITIONS")
	count, err := strconv.Atoi(os.Getenv("KVORUM_MIGRATION_PARTITIONS"))
	if err != nil {
		t.Fatalf("KVORUM_MIGRATION_PARTITIONS must be a partition count, such as 20000: %v", err)
	}
	const each = 500
	if count < each || count%each != 0 {
		t.Fatalf("KVORUM_MIGRATION_PARTITIONS=%d is not a multiple of %d", count, each)
	}
	ctx := t.Context()
	c := StartWith(ctx, t, 3, map[string]string{"zookeeper.session.timeout.ms": "18000", "offsets.topic.num.partitions": "5"})
	adm := kadm.NewClient(c.Client(t, kgo.RetryTimeout(3*time.Minute)))
	adm.SetTimeoutMillis(180_000)
	start := time.Now()
	for i := range count / each {
		if _, err := adm.CreateTopic(ctx, each, 1, nil, topicName(i)); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("created %d partitions in ZooKeeper mode in %v", count, time.Since(start))
	q := c.Controllers(ctx, t, 3, map[string]string{"zookeeper.session.timeout.ms": "18000"})
	com := commands{ctx, t, q}
	start = time.Now()
	for i := range c.Brokers {
		c.Migrate(ctx, t, q, i)
	}
	t.Logf("three brokers restarted in %v", time.Since(start))
	com.status("dual write", inState(driver.DualWrite))
	active := q.Controllers[q.Active(ctx, t)].(*cluster.Node)
	logSteps(t, active)
	t.Logf("CreateTopics took %v", createTopic(ctx, t, adm, "in-dual-write"))
	awaitPartitions(ctx, t, adm, count+2) // plus the two partitions of in-dual-write
	for _, n := range q.Controllers {
		t.Logf("%v has an RSS of %d MiB", n, n.(*cluster.Node).Process().ResidentBytes()>>20)
	}
	start = time.Now()
	active.Kill()
	com.status("dual write", inState(driver.DualWrite))
	t.Logf("failover to dual write took %v", time.Since(start))
	t.Logf("CreateTopics took %v", createTopic(ctx, t, adm, "after-failover"))
	start = time.Now()
	t.Logf("rollback: %s in %v", com.must("rollback", "--execute"), time.Since(start))
}

// awaitPartitions waits until a broker reports the wanted number of partitions. A broker in ZooKeeper mode learns of new partitions after their
// creation is acknowledged.
func awaitPartitions(ctx context.Context, t *testing.T, adm *kadm.Client, want int) {
	t.Helper()
	for deadline := time.Now().Add(timeout); ; {
		topics, err := adm.ListTopics(ctx)
		if err != nil {
			t.Fatal(err)
		}
		n := 0
		topics.EachPartition(func(kadm.PartitionDetail) { n++ })
		if n == want {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("got %d partitions, want %d", n, want)
		}
	}
}

// logSteps copies a controller's log lines about migration steps, with their timestamps, to the test log.
func logSteps(t *testing.T, n *cluster.Node) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(n.Dir, "server.log"))
	if err != nil {
		t.Fatal(err)
	}
	step := regexp.MustCompile(`migration state changed|migration step failed|migration from ZooKeeper|wrote metadata to ZooKeeper`)
	for line := range bytes.Lines(text) {
		if step.Match(line) {
			t.Logf("%s", bytes.TrimSpace(line))
		}
	}
}
