//go:build processes

package zookeeper

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/migration/brokerconfig"
	"kvorum/migration/driver"
	"kvorum/migration/mirror"
	"kvorum/migration/progress"
	"kvorum/migration/zk"
	"kvorum/migration/znode"
)

// writer is an idempotent producer that sends one numbered record at a time, with acks=all.
type writer struct {
	client *kgo.Client
	stop   context.CancelFunc
	done   chan struct{}

	mu      sync.Mutex
	written int64 // number of acknowledged records
	errs    []error
	longest time.Duration // longest interval between two acknowledgements
	since   time.Time
}

func startWriter(t *testing.T, c *Cluster, topic string) *writer {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	w := &writer{client: c.Client(t, kgo.DefaultProduceTopic(topic), kgo.RecordDeliveryTimeout(2*timeout)), stop: cancel,
		done: make(chan struct{}), since: time.Now()}
	go func() {
		defer close(w.done)
		for ctx.Err() == nil {
			w.one(ctx)
			time.Sleep(5 * time.Millisecond) // rate limit
		}
	}()
	t.Cleanup(func() { cancel(); w.client.Close(); <-w.done }) // if the test failed, the brokers may be gone
	return w
}

func (w *writer) one(ctx context.Context) {
	value := binary.BigEndian.AppendUint64(nil, uint64(w.written))
	err := w.client.ProduceSync(context.WithoutCancel(ctx), &kgo.Record{Value: value}).FirstErr()
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.errs = append(w.errs, err)
		return
	}
	w.written++
	now := time.Now()
	w.longest = max(w.longest, now.Sub(w.since))
	w.since = now
}

// gap returns the longest time without an acknowledgement since the last call.
func (w *writer) gap() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	longest := max(w.longest, time.Since(w.since))
	w.longest, w.since = 0, time.Now()
	return longest
}

// check stops the writer once it has written enough records for a meaningful check. It then reads the topic back and checks that each number occurs
// exactly once.
func (w *writer) check(ctx context.Context, t *testing.T, c *Cluster, topic string) {
	t.Helper()
	waitUntil(t, "100 records to be written", func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.written >= 100 || len(w.errs) > 0
	})
	w.stop()
	<-w.done
	for _, err := range w.errs {
		t.Errorf("produce: %v", err)
	}
	seen := readBack(ctx, t, c, topic)
	lost, duplicated := 0, 0
	for i := range w.written {
		switch seen[uint64(i)] {
		case 0:
			lost++
		case 1:
		default:
			duplicated++
		}
	}
	t.Logf("%d records acknowledged, %d lost, %d duplicated", w.written, lost, duplicated)
	if lost+duplicated > 0 {
		t.Errorf("records acknowledged %d, lost %d, duplicated %d", w.written, lost, duplicated)
	}
}

// awaitState waits until the controllers have logged a transition to the state n times in total.
func awaitState(t *testing.T, q *cluster.Quorum, state string, n int) {
	t.Helper()
	waitUntil(t, fmt.Sprintf("state %s to be entered %d times", state, n), func() bool {
		count := 0
		for _, c := range q.Controllers {
			text, err := os.ReadFile(filepath.Join(c.(*cluster.Node).Dir, "server.log"))
			if err != nil {
				t.Fatal(err)
			}
			count += bytes.Count(text, []byte("to="+state+" "))
		}
		return count >= n
	})
}

// mirrored is a condition for commands.status that is true in dual write when ZooKeeper has no lag.
func mirrored(p *progress.Progress) bool { return inState(driver.DualWrite)(p) && p.Lag == 0 }

// inZooKeeper waits until ZooKeeper has a topic.
func inZooKeeper(ctx context.Context, t *testing.T, z *zk.Client, topic string) {
	t.Helper()
	waitUntil(t, "topic "+topic+" in ZooKeeper", func() bool {
		_, ok, err := z.Get(ctx, znode.TopicPath(topic))
		return err == nil && ok
	})
}

// inKRaftMode restarts a broker in KRaft mode on its existing log directory, and waits until all replicas are in sync again.
func (c *Cluster) inKRaftMode(ctx context.Context, t *testing.T, i int) {
	t.Helper()
	b := c.Brokers[i]
	start := time.Now()
	b.Stop(t)
	stopped := time.Now()
	c.convert(ctx, t, b, brokerconfig.ApacheKRaft, "")
	cluster.StartReady(ctx, t, b)
	t.Logf("%v stopped in %v and started in KRaft mode in %v", b, stopped.Sub(start).Round(time.Millisecond),
		time.Since(stopped).Round(time.Millisecond))
	c.awaitInSync(ctx, t)
}

// createTopic retries until the topic exists, and returns how long that took.
func createTopic(ctx context.Context, t *testing.T, adm *kadm.Client, name string) time.Duration {
	t.Helper()
	start := time.Now()
	for {
		_, err := adm.CreateTopic(ctx, 2, 3, nil, name)
		if err == nil || strings.Contains(err.Error(), "TOPIC_ALREADY_EXISTS") {
			return time.Since(start)
		}
		if time.Since(start) > timeout {
			t.Fatalf("create %s: %v", name, err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// deleteTopic retries until the topic is deleted.
func deleteTopic(ctx context.Context, t *testing.T, adm *kadm.Client, name string) {
	t.Helper()
	waitUntil(t, "topic "+name+" to be deleted", func() bool {
		_, err := adm.DeleteTopic(ctx, name)
		return err == nil || errors.Is(err, kerr.UnknownTopicOrPartition)
	})
}

// TestMigrate runs a complete migration of a real cluster under load. Three Apache Kafka 3.9.2 brokers in ZooKeeper mode migrate to three kvorum
// controllers, and the active controller is killed during dual write. The brokers then restart in KRaft mode, the migration is finalized, and
// kvorum's brokers take over the log directories one at a time until no JVM is left. No client is restarted, including the transactional producer.
func TestMigrate(t *testing.T) {
	ctx := t.Context()
	c := StartWith(ctx, t, 3, map[string]string{"offsets.topic.replication.factor": "3", "offsets.topic.num.partitions": "5",
		"min.insync.replicas":                      "2",
		"transaction.state.log.replication.factor": "3", "transaction.state.log.num.partitions": "5", "transaction.state.log.min.isr": "2"})
	c.Fill(ctx, t, 12)
	adm := kadm.NewClient(c.Client(t, kgo.MetadataMinAge(50*time.Millisecond)))
	createTopic(ctx, t, adm, "load")
	z, err := zk.Open(ctx, zk.Config{Connect: c.Connect})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(z.Close)
	before := describe(ctx, t, c)
	maps.Copy(before, describeACLs(ctx, t, c.Brokers[0].Listener))
	tools := peer.Require(t, peer.V43).StartDriver(t) // kafka-acls 3.9 cannot connect to controllers
	maps.Copy(before, c.printed(ctx, t, tools, ""))
	w, groupConsumer, x := startWriter(t, c, "load"), startGroupConsumer(t, c, "load"), startTransactions(ctx, t, c, adm)
	phase := func(name string, start time.Time) {
		t.Logf("%-40s %8v, longest producer gap %v", name, time.Since(start).Round(time.Millisecond), w.gap().Round(time.Millisecond))
	}

	start := time.Now()
	q := c.Controllers(ctx, t, 3, map[string]string{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users": "User:ANONYMOUS"})
	phase("three controllers", start)
	m := commands{ctx, t, q}
	start = time.Now()
	for i := range c.Brokers {
		if c.copied(ctx, t) {
			t.Fatalf("the metadata was copied before broker %d registered", i+1)
		}
		c.Migrate(ctx, t, q, i)
	}
	phase("brokers restarted for the migration", start)
	start = time.Now()
	m.status("dual write", inState(driver.DualWrite))
	took := createTopic(ctx, t, adm, "in-dual-write")
	inZooKeeper(ctx, t, z, "in-dual-write")
	x.awaitProgress(t)
	phase("dual write", start)
	t.Logf("the first CreateTopics took %v", took)
	checkStatusOutput(ctx, t, q)
	throughProfiles(ctx, t, c, q)
	checkStandbySettings(ctx, t, c, q)

	active := q.Active(ctx, t)
	start = time.Now()
	q.Controllers[active].Kill()
	m.status("dual write", inState(driver.DualWrite))
	x.awaitProgress(t)
	phase("failover to dual write", start)
	t.Logf("CreateTopics after the failover took %v", createTopic(ctx, t, adm, "after-failover"))
	inZooKeeper(ctx, t, z, "after-failover")
	verify(ctx, t, c, q)
	m.status("dual write", inState(driver.DualWrite))

	start = time.Now()
	for i := range c.Brokers[1:] {
		c.inKRaftMode(ctx, t, i+1)
	}
	phase("two brokers restarted in KRaft mode", start)
	start = time.Now()
	c.takeOver(ctx, t, adm, 0) // directly from ZooKeeper mode
	x.awaitProgress(t)
	phase("one broker taken over", start)
	createTopic(ctx, t, adm, "hybrid")
	inZooKeeper(ctx, t, z, "hybrid")
	checkSettingsBeforeFinalization(m, c)

	start = time.Now()
	last := q.Active(ctx, t)
	for _, i := range slices.Concat(slices.DeleteFunc([]int{0, 1, 2}, func(i int) bool { return i == last }), []int{last}) {
		restartWithoutMigration(ctx, t, q, i)
	}
	createTopic(ctx, t, adm, "finalized")
	m.checkCompleted()
	phase("controllers restarted, migration disabled", start)
	if _, ok, err := z.Get(ctx, znode.TopicPath("finalized")); ok || err != nil {
		t.Errorf("a topic created after finalization is in ZooKeeper: %v, %v", ok, err)
	}
	c.ZooKeeper.Stop(t)
	start = time.Now()
	for i := range c.Brokers[1:] {
		c.takeOver(ctx, t, adm, i+1)
	}
	x.finish(t)
	phase("two more brokers taken over", start)
	for _, b := range c.Brokers {
		if b.Running() {
			t.Errorf("%v is still running", b)
		}
	}
	createTopic(ctx, t, adm, "without-java")
	after := describe(ctx, t, c)
	maps.Copy(after, describeACLs(ctx, t, q.Addresses[q.Active(ctx, t)]))
	maps.Copy(after, c.printed(ctx, t, tools, q.Addresses[q.Active(ctx, t)]))
	checkUnchanged(t, before, after)
	w.check(ctx, t, c, "load")
	groupConsumer.check(ctx, t, w.written)
	x.check(ctx, t, c)
}

// checkCompleted checks that neither the status nor the controllers' logs report a completed migration as a failure.
func (c commands) checkCompleted() {
	c.t.Helper()
	c.status("KRaft mode", inState(driver.KRaft))
	c.must("finalize", "--execute")
	if out := c.must("status"); !strings.Contains(out, "the migration is complete") {
		c.t.Errorf("unexpected status: %s", out)
	}
	for _, n := range c.q.Controllers {
		text, err := os.ReadFile(filepath.Join(n.(*cluster.Node).Dir, "server.log"))
		noError(c.t, err)
		if line := regexp.MustCompile(`ERROR.*migration from ZooKeeper.*`).Find(text); line != nil {
			c.t.Errorf("%v logged %s", n, line)
		}
	}
}

// restartWithoutMigration restarts a controller without the migration configs.
func restartWithoutMigration(ctx context.Context, t *testing.T, q *cluster.Quorum, i int) {
	t.Helper()
	n := q.Controllers[i].(interface { // kvorum or Apache Kafka
		cluster.Controller
		PropertiesFile() string
	})
	n.Stop(t)
	text, err := os.ReadFile(n.PropertiesFile())
	if err != nil {
		t.Fatal(err)
	}
	var kept []string
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, "zookeeper.") && !strings.HasPrefix(line, "password.encoder.") {
			kept = append(kept, line)
		}
	}
	if err := os.WriteFile(n.PropertiesFile(), []byte(strings.Join(kept, "")), 0o644); err != nil {
		t.Fatal(err)
	}
	cluster.StartReady(ctx, t, n)
}

// verify stops the controllers, the active controller last, and compares that controller's log with ZooKeeper. It then restarts the controllers.
func verify(ctx context.Context, t *testing.T, c *Cluster, q *cluster.Quorum) {
	t.Helper()
	commands{ctx, t, q}.status("dual write to catch up", mirrored)
	active := q.Active(ctx, t)
	for i, n := range q.Controllers {
		if i != active {
			n.Kill()
		}
	}
	q.Controllers[active].Stop(t) // a clean shutdown leaves all committed records on disk
	runVerify(ctx, t, c, "--metadata", q.Controllers[active].(*cluster.Node).DataDir())
	q.Start(ctx, t)
}

// runVerify runs `kvorum migrate verify` to compare ZooKeeper with the metadata log that args specify.
func runVerify(ctx context.Context, t *testing.T, c *Cluster, args ...string) {
	t.Helper()
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(Secret), 0o600); err != nil {
		t.Fatal(err)
	}
	var got mirror.Comparison
	kvorum(ctx, t, 0, &got, append([]string{"migrate", "verify", "--zookeeper", c.Connect, "--password-encoder-secret-file", secret, "-o",
		"json", "--allow", "setting-withheld"}, args...)...)
	t.Logf("%d items were compared at offset %d", got.Items, got.Offset)
	if len(got.Differences) > 0 || got.Items < 60 {
		t.Errorf("%+v", got)
	}
}
