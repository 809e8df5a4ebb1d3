//go:build processes

package zookeeper

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/admin/migrate"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/integration/kit/screen"
	"kvorum/internal/testkit/testtier"
	"kvorum/migration"
	"kvorum/migration/driver"
	"kvorum/migration/progress"
	"kvorum/migration/zk"
	"kvorum/migration/znode"
)

// demo is a narrated migration for a person to watch.
type demo struct {
	commands
	c      *Cluster
	adm    *kadm.Client
	z      *zk.Client
	screen *screen.Screen
	before description
	tools  *peer.Driver // the Apache Kafka 4.3.1 tools

	mu         sync.Mutex
	load       *load // load and group are set once, by the steps; nil until the cluster is running
	group      *groupConsumer
	txns       *transactions
	watched    string   // addresses of the controllers that the screen polls, or "" for none
	idleStatus string   // status to show if there are no controllers to poll
	modes      []string // mode of each broker
	lastAcked  int      // records acknowledged at the previous screen update
	lastUpdate time.Time
	topics     int // topics created during the demo
}

// The modes in which a broker can run.
const (
	modeZooKeeper = "ZooKeeper"
	modeMigrating = "ZooKeeper, migrating"
	modeKRaft     = "KRaft (Apache Kafka)"
	modeKvorum    = "kvorum"
)

const demoTopic = "orders"

// TestDemo demonstrates a complete migration from ZooKeeper, with real processes and under load. It rolls back a first migration, completes a second,
// kills the active controller twice, and ends with no JVM running. Run it with `make demo-migration`. In CI, TestMigrate and TestRollbackToZooKeeper cover the
// same steps.
func TestDemo(t *testing.T) {
	testtier.Manual(t, "KVORUM_DEMO")
	d := &demo{commands: commands{ctx: t.Context(), t: t}, idleStatus: "not started", modes: slices.Repeat([]string{modeZooKeeper}, 3)}
	d.screen = screen.New(os.Stdout, d.live)
	for _, part := range []func(){d.zooKeeper, d.plan, d.firstMigration, d.kill, d.rollBack, d.secondMigration, d.kraft, d.kill, d.directToKvorum,
		d.end, d.takeOver, d.report} {
		part()
	}
	d.screen.Close()
}

// live returns the status rows at the bottom of the screen: the migration, the brokers and the clients.
func (d *demo) live() [][2]string {
	d.mu.Lock()
	watched, state, modes := d.watched, d.idleStatus, slices.Clone(d.modes)
	load, group := d.load, d.group
	d.mu.Unlock()
	if watched != "" {
		p, _, err := migrate.Progress(d.ctx, admin.Access{Brokers: strings.Split(watched, ","), Timeout: time.Second})
		if state = "no active controller"; err == nil && p.Active {
			state = fmt.Sprintf("%s, metadata offset %d, ZooKeeper lag %d", p.State, p.Offset, p.Lag)
		}
	}
	for i := range modes {
		modes[i] = fmt.Sprintf("%d %s", i+1, modes[i])
	}
	rows := [][2]string{{"migration", state}, {"brokers", strings.Join(modes, ", ")}}
	if load == nil {
		return rows
	}
	acked, failed, gap := load.state()
	d.mu.Lock()
	rate := float64(acked-d.lastAcked) / max(time.Since(d.lastUpdate).Seconds(), 0.001)
	d.lastAcked, d.lastUpdate = acked, time.Now()
	d.mu.Unlock()
	return append(rows,
		[2]string{"producer", fmt.Sprintf("%d records acknowledged, %.0f/s, %d errors, longest gap in this phase %.2f s", acked, rate, failed,
			gap.Seconds())},
		[2]string{"group", fmt.Sprintf("%d records consumed, lag %d", group.count(), acked-group.count())})
}

// count returns the number of distinct records that the consumer has received.
func (f *groupConsumer) count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.seen)
}

func (d *demo) phase(name, what string) {
	if d.load != nil {
		d.load.gap()
	}
	d.screen.Phase(name, what)
}

// done prints a completed step with its duration and the longest producer gap.
func (d *demo) done(start time.Time, format string, args ...any) {
	took := time.Since(start).Seconds()
	d.screen.Step("%s (%.1f s; longest producer gap %.2f s)", fmt.Sprintf(format, args...), took, d.load.gap().Seconds())
}

func (d *demo) mode(i int, name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.modes[i] = name
}

// topic creates a topic through the brokers and prints the latency.
func (d *demo) topic(name string) {
	took := createTopic(d.ctx, d.t, d.adm, name)
	d.topics++
	d.screen.Step("created topic %s through a broker in %.2f s", name, took.Seconds())
}

func (d *demo) zooKeeper() {
	d.phase("Kafka 3.9.2 on ZooKeeper",
		"One ZooKeeper server and three Apache Kafka 3.9.2 brokers, with 60 topics, ACLs, users, quotas and groups.\n"+
			"An idempotent producer sends 1,000 records per second with acks=all, a group consumes them, and a second producer uses transactions.\n"+
			"No client is restarted during the demo.")
	d.c = StartWith(d.ctx, d.t, 3, map[string]string{"offsets.topic.replication.factor": "3", "offsets.topic.num.partitions": "5",
		"min.insync.replicas":                      "2",
		"transaction.state.log.replication.factor": "3", "transaction.state.log.num.partitions": "5", "transaction.state.log.min.isr": "2"})
	filled := d.c.Fill(d.ctx, d.t, 60)
	d.adm = kadm.NewClient(d.c.Client(d.t, kgo.MetadataMinAge(50*time.Millisecond)))
	if _, err := d.adm.CreateTopic(d.ctx, 6, 3, nil, demoTopic); err != nil {
		d.t.Fatal(err)
	}
	createTopic(d.ctx, d.t, d.adm, "deleted-in-between")
	var err error
	if d.z, err = zk.Open(d.ctx, zk.Config{Connect: d.c.Connect}); err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(d.z.Close)
	d.before = describe(d.ctx, d.t, d.c)
	maps.Copy(d.before, describeACLs(d.ctx, d.t, d.c.Brokers[0].Listener))
	d.tools = peer.Require(d.t, peer.V43).StartDriver(d.t)
	maps.Copy(d.before, d.c.printed(d.ctx, d.t, d.tools, ""))
	maps.DeleteFunc(d.before, func(what, _ string) bool { return strings.Contains(what, "deleted-in-between") })
	group, load := startGroupConsumer(d.t, d.c, demoTopic), startLoad(d.t, d.c, demoTopic)
	d.txns = startTransactions(d.ctx, d.t, d.c, d.adm)
	d.mu.Lock()
	d.group, d.load = group, load
	d.mu.Unlock()
	d.screen.Step("%d topics with %d partitions, %d ACLs, %d users, %d quotas", filled.Topics, filled.Partitions, filled.ACLs, filled.Users,
		filled.Quotas)
}

func (d *demo) plan() {
	d.phase("Plan the migration", "kvorum migrate plan reads ZooKeeper and queries the brokers. It changes nothing.")
	var plan migration.Plan
	secret := filepath.Join(d.t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(Secret), 0o600); err != nil {
		d.t.Fatal(err)
	}
	kvorum(d.ctx, d.t, 0, &plan, "migrate", "plan", "--zookeeper", d.c.Connect, "--password-encoder-secret-file", secret, "-o", "json")
	n := plan.Counts
	d.screen.Step("%d topics, %d partitions, %d ACLs, %d SCRAM credentials, %d quotas and %d configs will become %d metadata records", n.Topics,
		n.Partitions, n.ACLs, n.Users, n.Quotas, n.TopicConfigs+n.BrokerConfigs, n.Records)
	for _, f := range plan.Findings {
		d.screen.Step("finding: %s", f.Text)
	}
}

// migrateAll starts a new controller quorum, restarts the brokers in migration mode one at a time, and waits for dual write.
func (d *demo) migrateAll() {
	start := time.Now()
	d.q = d.c.Controllers(d.ctx, d.t, 3,
		map[string]string{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS"})
	d.watch(strings.Join(d.q.Addresses, ","), "")
	d.done(start, "formatted and started three kvorum controllers, which now wait for the brokers")
	for i := range d.c.Brokers {
		start = time.Now()
		d.c.Migrate(d.ctx, d.t, d.q, i)
		d.mode(i, modeMigrating)
		inSync(d.ctx, d.t, d.adm)
		d.done(start, "restarted broker %d with the migration configs, still in ZooKeeper mode", i+1)
	}
	start = time.Now()
	p := d.status("dual write", inState(driver.DualWrite))
	d.done(start, "the controllers claimed ZooKeeper, copied its metadata, and now also write changes to ZooKeeper (dual write, /controller_epoch %d)",
		p.ControllerEpoch)
}

// watch sets the controllers that the screen polls. If controllers is empty, the screen shows otherwise as the status.
func (d *demo) watch(controllers, otherwise string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.watched, d.idleStatus = controllers, otherwise
}

func (d *demo) firstMigration() {
	d.phase("Rolling restart of the brokers",
		"Each broker registers with the controllers and stays in ZooKeeper mode. After the last one, the controllers copy the metadata.")
	d.migrateAll()
	d.topic("made-in-dual-write")
	inZooKeeper(d.ctx, d.t, d.z, "made-in-dual-write")
	d.screen.Step("the topic is also in ZooKeeper, so rollback is still possible")
}

func (d *demo) kill() {
	d.phase("Kill the active controller (kill -9)", "Another controller takes over the claim and continues to write to ZooKeeper.")
	active := d.q.Controllers[d.q.Active(d.ctx, d.t)]
	start := time.Now()
	active.Kill()
	d.status("dual write", inState(driver.DualWrite))
	d.done(start, "dual write resumed")
	d.topic(fmt.Sprintf("made-after-kill-%d", d.topics))
	cluster.StartReady(d.ctx, d.t, active)
}

func (d *demo) rollBack() {
	d.phase("Roll back", "kvorum migrate rollback --execute releases ZooKeeper, and one of the brokers becomes the controller.")
	m := startTopicCreator(d.t, d.c, "made-around-")
	m.count(d.t, 3)
	start := time.Now()
	d.must("rollback", "--execute")
	checkRolledBack(d.ctx, d.t, d.z)
	m.count(d.t, m.count(d.t, 0)+3)
	longest := m.end()
	d.topics += len(m.created)
	d.done(start, "rolled back; topic creation was unavailable for at most %.1f s", longest.Seconds())
	d.watch("", "rolled back")
	for _, n := range d.q.Controllers {
		n.Stop(d.t)
	}
	for i := range d.c.Brokers {
		start = time.Now()
		d.c.inZooKeeperMode(d.ctx, d.t, i)
		d.mode(i, modeZooKeeper)
		inSync(d.ctx, d.t, d.adm)
		d.done(start, "restarted broker %d without the migration configs", i+1)
	}
	d.topic("made-in-between")
	if _, err := d.adm.DeleteTopic(d.ctx, "deleted-in-between"); err != nil {
		d.t.Fatal(err)
	}
	waitUntil(d.t, "the topic to be deleted", func() bool {
		_, ok, err := d.z.Get(d.ctx, znode.TopicPath("deleted-in-between"))
		return err == nil && !ok
	})
	d.screen.Step("the ZooKeeper-mode controller deleted a topic")
}

func (d *demo) secondMigration() {
	d.phase("Migrate again", "The controllers are reformatted. The second migration must reflect the topics created and deleted since the rollback.")
	d.migrateAll()
	topics, err := d.adm.ListTopics(d.ctx)
	if err != nil || !topics.Has("made-in-between") || topics.Has("deleted-in-between") {
		d.t.Fatalf("after the second migration the topics are %v: %v", topics.Names(), err)
	}
	verify(d.ctx, d.t, d.c, d.q)
	d.status("dual write", inState(driver.DualWrite))
	d.screen.Step("kvorum migrate verify found no differences between ZooKeeper and the metadata log")
}

func (d *demo) kraft() {
	d.phase("Restart two brokers in KRaft mode", "The same Apache Kafka brokers run on the same log directories, without ZooKeeper. Dual write continues.")
	for i := range d.c.Brokers[1:] {
		start := time.Now()
		d.c.inKRaftMode(d.ctx, d.t, i+1)
		d.mode(i+1, modeKRaft)
		inSync(d.ctx, d.t, d.adm)
		d.done(start, "broker %d is in KRaft mode", i+2)
	}
}

func (d *demo) directToKvorum() {
	d.phase("Move one broker directly to kvorum", "A kvorum broker starts on the Apache Kafka broker's log directories, with the same ID and address.\n"+
		"It enforces ACLs and authenticates users from the start, and it coordinates groups and transactions.")
	d.replaceBroker(0)
}

func (d *demo) replaceBroker(i int) {
	inSync(d.ctx, d.t, d.adm)
	start := time.Now()
	d.c.TakeOver(d.ctx, d.t, i)
	d.mode(i, modeKvorum)
	inSync(d.ctx, d.t, d.adm)
	d.done(start, "broker %d now runs kvorum", i+1)
}

func (d *demo) end() {
	d.phase("Finalize the migration", "Run kvorum migrate finalize --execute, restart the controllers without the migration configs, and stop ZooKeeper.")
	d.status("no broker to be in ZooKeeper mode", func(p *progress.Progress) bool { return len(p.ZooKeeperMode) == 0 && inState(driver.DualWrite)(p) })
	start := time.Now()
	d.must("finalize", "--execute", "--export", filepath.Join(d.t.TempDir(), "zookeeper.jsonl"))
	d.done(start, "backed up ZooKeeper to a file and finalized the migration")
	last := d.q.Active(d.ctx, d.t)
	for _, i := range slices.Concat(slices.DeleteFunc([]int{0, 1, 2}, func(i int) bool { return i == last }), []int{last}) {
		restartWithoutMigration(d.ctx, d.t, d.q, i)
	}
	d.watch("", "finalized, metadata log only")
	d.done(start, "restarted the controllers")
	d.z.Close()
	d.c.ZooKeeper.Stop(d.t)
	d.screen.Step("stopped ZooKeeper")
	d.topic("made-without-zookeeper")
}

func (d *demo) takeOver() {
	d.phase("Replace the remaining Apache Kafka brokers", "kvorum brokers take over the log directories of the other two brokers.")
	for i := range d.c.Brokers[1:] {
		d.replaceBroker(i + 1)
	}
	if left := d.java(); left > 0 {
		d.t.Errorf("%d Apache Kafka processes are still running", left)
	}
	d.topic("made-without-java")
}

// java returns the number of Apache Kafka brokers that are still running. ZooKeeper was stopped earlier.
func (d *demo) java() (left int) {
	for _, b := range d.c.Brokers {
		if b.Running() {
			left++
		}
	}
	return left
}

func (d *demo) report() {
	d.phase("Results", "All records and metadata are read back and checked.")
	d.txns.finish(d.t)
	after := describe(d.ctx, d.t, d.c)
	maps.Copy(after, describeACLs(d.ctx, d.t, d.q.Addresses[d.q.Active(d.ctx, d.t)]))
	maps.Copy(after, d.c.printed(d.ctx, d.t, d.tools, d.q.Addresses[d.q.Active(d.ctx, d.t)]))
	v := d.load.end(context.WithoutCancel(d.ctx), d.t, d.c, demoTopic)
	d.group.check(d.ctx, d.t, int64(v.acked))
	d.txns.check(d.ctx, d.t, d.c)
	checkUnchanged(d.t, d.before, after)
	for _, row := range [][2]string{
		{"records acknowledged", fmt.Sprint(v.acked)}, {"lost", fmt.Sprint(v.lost)}, {"duplicated", fmt.Sprint(v.duplicated)},
		{"producer errors", fmt.Sprint(len(v.errs))},
		{"transactions verified (committed, aborted)",
			fmt.Sprintf("%d, %d", len(d.txns.committed)/perTransaction, len(d.txns.aborted)/perTransaction)},
		{"longest producer gap", fmt.Sprintf("%.2f s", v.longest.Seconds())}, {"records consumed by the group", fmt.Sprint(d.group.count())},
		{"topics created during the demo", fmt.Sprint(d.topics)},
		{"metadata items and tool output lines unchanged", fmt.Sprint(len(d.before))},
		{"clients restarted", "0"}, {"JVM processes still running", fmt.Sprint(d.java())},
	} {
		d.screen.PrintLine(fmt.Sprintf("       %-50s %s", row[0], row[1]))
	}
	if v.lost+v.duplicated+len(v.errs) > 0 {
		d.t.Errorf("%+v", v)
	}
}
