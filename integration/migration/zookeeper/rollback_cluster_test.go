//go:build processes

package zookeeper

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/admin/migrate"
	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testseeds"
	"kvorum/internal/testkit/testterminal"
	"kvorum/internal/testkit/testtier"
	"kvorum/migration"
	"kvorum/migration/driver"
	"kvorum/migration/progress"
	"kvorum/migration/zk"
	"kvorum/migration/znode"
)

// commands runs kvorum commands against the controllers of one migration.
type commands struct {
	ctx context.Context
	t   *testing.T
	q   *cluster.Quorum
}

// migrate runs `kvorum migrate` and returns its output.
func (c commands) migrate(args ...string) (string, error) {
	args = slices.Concat([]string{"migrate"}, args, []string{"--bootstrap-controller", strings.Join(c.q.Addresses, ",")})
	out, err := exec.CommandContext(c.ctx, c.q.Controllers[0].(*cluster.Node).Binary, args...).CombinedOutput()
	return string(out), err
}

// must runs a command that must succeed.
func (c commands) must(args ...string) string {
	c.t.Helper()
	out, err := c.migrate(args...)
	if err != nil {
		c.t.Fatalf("kvorum migrate %s: %v: %s", strings.Join(args, " "), err, out)
	}
	return out
}

// mustFail runs a command that must fail with a message that contains why. It retries on other errors, which can be transient: no controller is
// active, or a broker has not registered yet.
func (c commands) mustFail(why string, args ...string) {
	c.t.Helper()
	for deadline := time.Now().Add(timeout); ; time.Sleep(100 * time.Millisecond) {
		out, err := c.migrate(args...)
		if err != nil && strings.Contains(out, why) {
			return
		}
		if err == nil || time.Now().After(deadline) {
			c.t.Fatalf("kvorum migrate %s: want an error that contains %q, got %v: %s", strings.Join(args, " "), why, err, out)
		}
	}
}

// status waits until done accepts the migration progress that the active controller reports.
func (c commands) status(what string, done func(*progress.Progress) bool) *progress.Progress {
	c.t.Helper()
	var p *progress.Progress
	var err error
	for deadline := time.Now().Add(timeout); ; time.Sleep(50 * time.Millisecond) {
		if p, _, err = migrate.Progress(c.ctx, admin.Access{Brokers: c.q.Addresses, Timeout: 5 * time.Second}); err == nil && done(p) {
			return p
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("timed out waiting for %s: %+v, %v", what, p, err)
		}
	}
}

// inState returns a condition for commands.status that is true if the active controller is in state s.
func inState(s driver.State) func(*progress.Progress) bool {
	return func(p *progress.Progress) bool { return p.Active && p.State == s.String() }
}

// topicCreator creates topics continuously and tracks the longest interval without a success, which measures how long the cluster had no controller.
type topicCreator struct {
	stop context.CancelFunc
	done chan struct{}

	mu      sync.Mutex
	created []string
	longest time.Duration
	since   time.Time
}

func startTopicCreator(t *testing.T, c *Cluster, prefix string) *topicCreator {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	m := &topicCreator{stop: cancel, done: make(chan struct{}), since: time.Now()}
	adm := kadm.NewClient(c.Client(t, kgo.MetadataMinAge(50*time.Millisecond), kgo.RetryTimeout(time.Second)))
	go func() {
		defer close(m.done)
		for i := 0; ctx.Err() == nil; i++ {
			name := fmt.Sprint(prefix, i)
			if _, err := adm.CreateTopic(ctx, 1, 3, nil, name); err == nil {
				m.note(name)
			}
			time.Sleep(20 * time.Millisecond) // rate limit
		}
	}()
	t.Cleanup(func() { cancel(); <-m.done })
	return m
}

func (m *topicCreator) note(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	m.created = append(m.created, name)
	m.longest, m.since = max(m.longest, now.Sub(m.since)), now
}

// count waits until more than n topics have been created, and returns the number.
func (m *topicCreator) count(t *testing.T, n int) int {
	t.Helper()
	for deadline := time.Now().Add(timeout); ; time.Sleep(10 * time.Millisecond) {
		m.mu.Lock()
		created := len(m.created)
		m.mu.Unlock()
		if created > n {
			return created
		}
		if time.Now().After(deadline) {
			t.Fatalf("topic creation stalled after %d topics", created)
		}
	}
}

// end stops the creator and returns the longest interval between two successful creations.
func (m *topicCreator) end() time.Duration {
	m.stop()
	<-m.done
	return m.longest
}

// awaitTopics waits until all the given topics are listed. The queried broker may learn of a topic shortly after its creation was acknowledged.
func awaitTopics(ctx context.Context, t *testing.T, adm *kadm.Client, created []string) {
	t.Helper()
	waitUntil(t, fmt.Sprintf("the %d created topics", len(created)), func() bool {
		topics, err := adm.ListTopics(ctx)
		return err == nil && !slices.ContainsFunc(created, func(name string) bool { return !topics.Has(name) })
	})
}

// rollbackRun is one rollback of a real cluster.
type rollbackRun struct {
	commands
	c       *Cluster
	z       *zk.Client
	created []string // topics created before, during and after the rollback

	history *history
	writer  *writer
	relay   *relay            // between the controllers and ZooKeeper
	planned map[string]string // the controllers' configs
}

// startRollbackRun starts a cluster with a history, a producer, and controllers that wait for the start command.
func startRollbackRun(t *testing.T, seed uint64) *rollbackRun {
	t.Helper()
	ctx, h := t.Context(), startWithHistory(t, seed)
	b := &rollbackRun{commands: commands{ctx: ctx, t: t}, c: h.c, z: h.raw.open(ctx, t), history: h, relay: startRelay(t, h.c.ZooKeeper.Address)}
	for _, topic := range []string{"load", "doomed"} {
		createTopic(ctx, t, h.connect(), topic)
	}
	b.writer = startWriter(t, b.c, "load")
	b.startControllers("command")
	return b
}

// startControllers formats and starts controllers with the configs that the plan prints.
func (b *rollbackRun) startControllers(start string) {
	b.t.Helper()
	if b.planned == nil {
		var plan struct{ Steps []migration.Step }
		kvorum(b.ctx, b.t, 0, &plan, "migrate", "plan", "--zookeeper-config", b.c.Brokers[0].PropertiesFile(), "-o", "json")
		b.planned, b.c.Steps = map[string]string{}, plan.Steps
		for _, line := range plan.Steps[1].Nodes[0].Add {
			name, value, _ := strings.Cut(line, "=")
			if b.planned[name] = value; strings.HasPrefix(value, "(") { // The brokers do not report secrets.
				b.planned[name] = b.c.Brokers[0].Properties[name]
			}
		}
	}
	b.planned["kvorum.migration.start"], b.planned["zookeeper.connect"] = start, b.relay.address+"/kafka"
	b.q = b.c.Controllers(b.ctx, b.t, 3, b.planned)
}

// TestRollbackToZooKeeper rolls back from dual write, on three Kafka 3.9.2 brokers with a history and under load. After a restart of every broker, the
// records, offsets and settings must be unchanged. The test then verifies a second migration with reformatted controllers.
func TestRollbackToZooKeeper(t *testing.T) {
	seed, _ := testseeds.Range(t, 1)
	b := startRollbackRun(t, seed)
	b.raiseEpoch()
	b.register()
	b.dualWrite()
	if p := b.status("dual write", inState(driver.DualWrite)); p.ControllerEpoch < 5 { // the epoch started at 1
		t.Errorf("the controller epoch after four kills is %d, want at least 5", p.ControllerEpoch)
	}
	b.rollBack()
	b.restartBrokers(0)
	b.history.completeReassignments()
	b.remigrate(b.history.connect())
	t.Logf("longest producer gap %v", b.writer.gap())
	b.writer.check(b.ctx, t, b.c, "load")
}

// TestRollbackFromOtherPhases is like TestRollbackToZooKeeper for the phases before and after dual write. All attempts use one cluster, so each one adds
// to the history of the next. The restart after a rollback also registers the brokers with the controllers of the next attempt.
func TestRollbackFromOtherPhases(t *testing.T) {
	testtier.Soak(t)
	seed, _ := testseeds.Range(t, 1)
	b := startRollbackRun(t, seed+1)
	for i, phase := range rollbackPhases {
		if i > 0 {
			b.startControllers("command")
			b.restartBrokers(phase.registered)
		}
		t.Logf("phase: %s", phase.name)
		b.status("the brokers to register", func(p *progress.Progress) bool {
			return len(p.ZooKeeperMode) == phase.registered && (inState(driver.WaitForStart)(p) || phase.registered < 3 && inState(driver.WaitForBrokers)(p))
		})
		phase.run(b)
	}
	b.history.check()
	b.history.completeReassignments()
	b.writer.check(b.ctx, t, b.c, "load")
}

// rollbackPhases lists migration phases. Each function brings the cluster to its phase, and returns it to ZooKeeper.
var rollbackPhases = []struct {
	name       string
	registered int // number of brokers that start in migration mode
	run        func(b *rollbackRun)
}{
	{"no broker registered", 0, (*rollbackRun).rollBack},
	{"waiting for a broker", 2, (*rollbackRun).rollBack},
	{"waiting for the start", 3, (*rollbackRun).rollBack},
	{"copying", 3, (*rollbackRun).rollBackTheCopy},
	{"stopped", 3, func(b *rollbackRun) {
		b.dualWrite()
		if _, err := b.z.Claim(b.ctx, zk.Claim{ID: 3009, Epoch: 1000}); err != nil {
			b.t.Fatal(err)
		}
		b.history.topic("unwritten", []int32{1, 2, 3})
		b.created = append(b.created, "unwritten")
		b.status("the migration to stop", inState(driver.Stopped))
		b.mustFail("another controller has claimed ZooKeeper", "status")
		b.rollBackAllowing("only-in-log")
	}},
	{"brokers in KRaft mode", 3, func(b *rollbackRun) {
		b.dualWrite()
		b.kraftMode()
		for i := range b.c.Brokers {
			b.mustFail("3 in ZooKeeper mode with", "rollback", "--execute")
			b.c.Migrate(b.ctx, b.t, b.q, i)
		}
		b.status("no broker to be in KRaft mode", func(p *progress.Progress) bool { return len(p.ZooKeeperMode) == 3 && inState(driver.DualWrite)(p) })
		b.rollBack()
	}},
	{"finalized", 3, func(b *rollbackRun) {
		b.dualWrite()
		b.kraftMode()
		b.finalize()
		b.restore()
	}},
}

// startCommand returns the arguments of `kvorum migrate start`.
func (b *rollbackRun) startCommand() []string {
	return []string{"start", "--execute", "--allow", "setting-withheld", "--zookeeper-config", b.c.Brokers[0].PropertiesFile()}
}

// register restarts all brokers with the migration configs.
func (b *rollbackRun) register() {
	b.t.Helper()
	for i := range b.c.Brokers {
		if i == 2 {
			b.mustFail("have registered: restart broker 3 ", b.startCommand()...)
		}
		b.c.Migrate(b.ctx, b.t, b.q, i)
	}
	b.status("all brokers to register", inState(driver.WaitForStart))
}

// startMigration starts the migration with `kvorum migrate start`, after a failover of the active controller.
func (b *rollbackRun) startMigration() {
	b.t.Helper()
	active := b.q.Controllers[b.q.Active(b.ctx, b.t)]
	active.Kill()
	b.status("all brokers to be registered with the new active controller", inState(driver.WaitForStart))
	if s, err := b.z.ReadClusterState(b.ctx); err != nil || znode.Decode(s).Controller.Value.KRaftEpoch >= 0 {
		b.t.Errorf("ZooKeeper was claimed before the start command: %v", err)
	}
	cluster.StartReady(b.ctx, b.t, active)
	b.t.Logf("start: %s", b.must(b.startCommand()...))
	b.status("dual write", inState(driver.DualWrite))
}

// dualWrite starts the migration, and then makes generated changes.
func (b *rollbackRun) dualWrite() {
	b.t.Helper()
	b.startMigration()
	// A broker that has not yet received a request from the new controller rejects config changes.
	topic := fmt.Sprint("in-dual-write-", len(b.created))
	createTopic(b.ctx, b.t, b.history.connect(), topic)
	b.created = append(b.created, topic)
	for _, n := range b.c.Brokers {
		send := sender(b.t, cluster.NewClient(b.t, kgo.SeedBrokers(n.Listener)).SeedBrokers()[0])
		waitUntil(b.t, "the broker to know the new controller", func() bool {
			req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
			resp := send(req).(*kmsg.MetadataResponse)
			return resp.Topics[0].ErrorCode == 0 && resp.ControllerID >= 0
		})
	}
	b.history.change(false)
	b.verify()
}

// rollBackTheCopy requests the rollback after the claim, while a slow ZooKeeper prolongs the metadata copy.
func (b *rollbackRun) rollBackTheCopy() {
	defer b.relay.slow(0)
	b.relay.slow(100 * time.Millisecond)
	var start sync.WaitGroup
	defer start.Wait()
	start.Go(func() {
		out, err := b.migrate(b.startCommand()...) // It fails if the rollback precedes dual write.
		b.t.Logf("start: %v: %s", err, out)
	})
	newKiller(b.t, b.q).inState(driver.Copying)
	b.t.Logf("rollback: %s", b.must("rollback", "--execute"))
	checkRolledBack(b.ctx, b.t, b.z)
	b.stopControllers()
}

// dualWriteDespite brings the cluster to dual write, and kills the active controller as it enters each of the given states.
func (b *rollbackRun) dualWriteDespite(states ...driver.State) {
	b.t.Helper()
	b.c.Migrate(b.ctx, b.t, b.q, 0)
	b.c.Migrate(b.ctx, b.t, b.q, 1)
	b.c.beginMigrating(b.ctx, b.t, b.q, 2)
	k := newKiller(b.t, b.q)
	for _, s := range states {
		k.kill(s, 0)
	}
	b.c.Brokers[2].WaitReady(b.ctx, b.t)
	b.status("dual write", inState(driver.DualWrite))
}

// rollBack rolls back the migration while topics are being created.
func (b *rollbackRun) rollBack() { b.rollBackAllowing("") }

func (b *rollbackRun) rollBackAllowing(check string) {
	b.t.Helper()
	if out := b.must("rollback", "--allow="+check); !strings.Contains(out, "No changes made") {
		b.t.Errorf("unexpected output from a rollback dry run: %s", out)
	}
	m := startTopicCreator(b.t, b.c, fmt.Sprint("created-", len(b.created), "-"))
	m.count(b.t, 3)
	b.t.Logf("rollback: %s", b.must("rollback", "--execute", "--allow="+check))
	checkRolledBack(b.ctx, b.t, b.z)
	m.count(b.t, m.count(b.t, 0)+3)
	b.t.Logf("longest time without a controller %v, %d topics created around the rollback", m.end(), len(m.created))
	b.created = append(b.created, m.created...)
	b.stopControllers()
}

func (b *rollbackRun) stopControllers() {
	for _, n := range b.q.Controllers {
		n.Stop(b.t)
	}
}

// restartBrokers restarts every broker in ZooKeeper mode, the first few with the migration configs, and compares the cluster with its history.
func (b *rollbackRun) restartBrokers(migrating int) {
	b.t.Helper()
	for i := range b.c.Brokers {
		if i < migrating {
			b.c.Migrate(b.ctx, b.t, b.q, i)
			continue
		}
		b.c.inZooKeeperMode(b.ctx, b.t, i)
		b.c.awaitInSync(b.ctx, b.t)
	}
	awaitTopics(b.ctx, b.t, b.history.connect(), b.created)
	b.history.check()
}

// remigrate has the ZooKeeper-mode controller create and delete a topic, and then migrates again while active controllers are killed.
func (b *rollbackRun) remigrate(adm *kadm.Client) {
	b.t.Helper()
	createTopic(b.ctx, b.t, adm, "between")
	deleteTopic(b.ctx, b.t, adm, "doomed")
	gone := func() bool {
		_, ok, err := b.z.Get(b.ctx, znode.TopicPath("doomed"))
		return err == nil && !ok
	}
	waitUntil(b.t, "the topic to be deleted", gone)
	b.checkElections(adm)
	b.startControllers("automatic")
	b.dualWriteDespite(driver.Copying, driver.Syncing, driver.DualWrite)
	waitUntil(b.t, "the topics after the second migration", func() bool {
		topics, err := adm.ListTopics(b.ctx)
		return err == nil && topics.Has("between") && !topics.Has("doomed")
	})
	awaitTopics(b.ctx, b.t, adm, b.created)
	b.verify()
}

// verify runs `kvorum migrate verify` to compare ZooKeeper with the log of the running controllers.
func (b *rollbackRun) verify() {
	b.t.Helper()
	runVerify(b.ctx, b.t, b.c, "--bootstrap-controller", strings.Join(b.q.Addresses, ","))
}

// checkElections stops broker 1 and checks that the ZooKeeper-mode controller elects new leaders. That controller refuses to elect if its epoch is
// below the controller epoch in the partition states.
func (b *rollbackRun) checkElections(adm *kadm.Client) {
	b.t.Helper()
	inSync(b.ctx, b.t, adm)
	b.c.Brokers[0].Stop(b.t)
	waitUntil(b.t, "leaders other than broker 1", func() bool {
		topics, err := adm.ListTopics(b.ctx)
		led := err == nil
		topics.EachPartition(func(p kadm.PartitionDetail) { led = led && p.Leader > 1 })
		return led
	})
}

// raiseEpoch kills the active controller repeatedly, so that the quorum's epoch exceeds every epoch that the ZooKeeper-mode controller has had.
func (b *rollbackRun) raiseEpoch() {
	b.t.Helper()
	for range 4 {
		active := b.q.Controllers[b.q.Active(b.ctx, b.t)]
		active.Kill()
		b.q.Active(b.ctx, b.t)
		cluster.StartReady(b.ctx, b.t, active)
	}
}

// kraftMode restarts the brokers in KRaft mode, in which they describe the metadata log instead of ZooKeeper.
func (b *rollbackRun) kraftMode() {
	b.t.Helper()
	for i := range b.c.Brokers {
		b.c.inKRaftMode(b.ctx, b.t, i)
	}
	b.status("KRaft mode", func(p *progress.Progress) bool { return len(p.KRaftMode) == 3 && inState(driver.DualWrite)(p) })
	b.history.connect()
	b.history.checkEntities()
}

// finalize finalizes the migration, after which a rollback must fail.
func (b *rollbackRun) finalize() {
	b.t.Helper()
	backup := filepath.Join(b.t.TempDir(), "kept.jsonl")
	if out := b.must("finalize", "--dry-run", "--export", backup, "-o", "json"); !strings.Contains(out, `"dry_run": true`) {
		b.t.Errorf("unexpected output of the dry run: %s", out)
	}
	out := b.must("finalize", "--execute", "--export", backup) // fails if the dry run has created the backup
	b.t.Logf("finalize: %s", out)
	if info, err := os.Stat(backup); err != nil || info.Size() < 10_000 || !strings.Contains(out, backup) {
		b.t.Errorf("unexpected ZooKeeper backup: %v, %v", info, err)
	}
	b.mustFail("finalized", "rollback", "--execute")
}

// restore returns to ZooKeeper after finalization. It creates a topic that is not written to ZooKeeper, replaces one broker with kvorum, stops the
// cluster, and restores ZooKeeper from the metadata log. Apache Kafka's brokers then start in ZooKeeper mode, one of them on log directories that
// kvorum has written.
func (b *rollbackRun) restore() {
	b.t.Helper()
	adm := kadm.NewClient(b.c.Client(b.t))
	createTopic(b.ctx, b.t, adm, "after-the-end")
	inSync(b.ctx, b.t, adm)
	b.c.TakeOver(b.ctx, b.t, 2).Stop(b.t)
	cluster.StartReady(b.ctx, b.t, b.c.KvorumBrokers[0])
	inSync(b.ctx, b.t, adm)
	for _, n := range b.c.Brokers[:2] {
		n.Stop(b.t)
	}
	b.c.KvorumBrokers[0].Stop(b.t)
	active := b.q.Active(b.ctx, b.t)
	for i, n := range b.q.Controllers {
		if i != active {
			n.Kill()
		}
	}
	b.q.Controllers[active].Stop(b.t) // a clean shutdown leaves all committed records on disk
	secret := filepath.Join(b.t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(Secret), 0o600); err != nil {
		b.t.Fatal(err)
	}
	var r migrate.ZooKeeperRestore
	command := []string{"migrate", "restore", "--zookeeper", b.c.Connect, "--password-encoder-secret-file", secret,
		"--metadata", b.q.Controllers[active].(*cluster.Node).DataDir(), "--execute", "-o", "json"}
	testterminal.Decline(b.ctx, b.t, "Overwrite the cluster in ZooKeeper at "+b.c.Connect, cluster.Binary(b.t), command...)
	kvorum(b.ctx, b.t, 0, &r, command...)
	b.t.Logf("restored to offset %d: %d znodes differed, %d writes, not preserved: %q", r.Offset, len(r.Changed), r.Written, r.Lost)
	checkRolledBack(b.ctx, b.t, b.z)
	for _, n := range b.c.Brokers {
		n.Configure(b.t) // resets the config to ZooKeeper mode
		n.Start(b.t)
	}
	for _, n := range b.c.Brokers {
		n.WaitReady(b.ctx, b.t)
	}
	inSync(b.ctx, b.t, adm)
	awaitTopics(b.ctx, b.t, adm, append(b.created, "after-the-end"))
	createTopic(b.ctx, b.t, adm, "by-the-brokers-again")
	inZooKeeper(b.ctx, b.t, b.z, "by-the-brokers-again")
}

// inZooKeeperMode restarts a broker without the migration configs.
func (c *Cluster) inZooKeeperMode(ctx context.Context, t testing.TB, i int) {
	t.Helper()
	b := c.Brokers[i]
	b.Stop(t)
	b.Configure(t)
	cluster.StartReady(ctx, t, b)
}

func waitUntil(t testing.TB, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(timeout); !done(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}
