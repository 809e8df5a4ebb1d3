//go:build processes

package zookeeper

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	client "github.com/go-zookeeper/zk"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/admin/quorum"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testtier"
	"kvorum/migration/zk"
	"kvorum/migration/znode"
)

// TestBenchMigration migrates the same Kafka 3.9.2 cluster under the same load twice: to Apache Kafka's controllers (KIP-866) and to kvorum's
// controllers. It prints the results for both. All measurements are taken externally and in the same way for both, through clients of the brokers and
// through ZooKeeper. It needs KVORUM_BENCH=1 and KVORUM_PEERS=required, and takes about 15 minutes.
func TestBenchMigration(t *testing.T) {
	testtier.Manual(t, "KVORUM_BENCH")
	kit := peer.Require(t, peer.V39)
	cluster.Binary(t) // builds kvorum now instead of during a timed step
	var apache, ours figures
	t.Run("apache", func(t *testing.T) {
		driver := kit.StartDriver(t)
		b := &benchmark{t: t, ctx: t.Context(), controllers: func(b *benchmark) *cluster.Quorum {
			return b.c.apacheControllers(b.ctx, b.t, kit, driver)
		}, rollBack: (*benchmark).rollBackManually}
		apache = b.run()
	})
	t.Run("kvorum", func(t *testing.T) {
		b := &benchmark{t: t, ctx: t.Context(), controllers: func(b *benchmark) *cluster.Quorum {
			return b.c.Controllers(b.ctx, b.t, 3, standardAuthorizer())
		}, rollBack: (*benchmark).rollBackByCommand}
		ours = b.run()
	})
	t.Logf("load average %s\n%s", loadAverage(), table(ours, apache))
}

func standardAuthorizer() map[string]string {
	return map[string]string{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users": "User:ANONYMOUS"}
}

// apacheControllers formats and starts three Apache Kafka controllers to migrate this cluster to.
func (c *Cluster) apacheControllers(ctx context.Context, t testing.TB, kit *peer.Kit, d *peer.Driver) *cluster.Quorum {
	t.Helper()
	meta, err := kadm.NewClient(c.Client(t)).BrokerMetadata(ctx)
	if err != nil {
		t.Fatal(err)
	}
	properties := standardAuthorizer()
	properties["zookeeper.metadata.migration.enable"] = "true"
	properties["zookeeper.connect"] = c.Connect
	properties["zookeeper.session.timeout.ms"] = "6000"
	properties["password.encoder.secret"] = Secret
	properties["inter.broker.listener.name"] = "PLAINTEXT"
	return cluster.StartApache(ctx, t, kit,
		d, cluster.Options{Size: 3, FirstID: firstController, ClusterID: meta.Cluster, Properties: properties, Static: true})
}

// figures holds the samples of each measurement for one implementation. The names are in the order in which they were first measured.
type figures struct {
	names   []string
	samples map[string][]time.Duration
}

func (f *figures) add(name string, d time.Duration) {
	if f.samples == nil {
		f.samples = map[string][]time.Duration{}
	}
	if _, ok := f.samples[name]; !ok {
		f.names = append(f.names, name)
	}
	f.samples[name] = append(f.samples[name], d)
}

// median returns the median sample, the higher of the two middle samples for an even count, or 0 if there are none.
func (f *figures) median(name string) time.Duration {
	sorted := slices.Sorted(slices.Values(f.samples[name]))
	if len(sorted) == 0 {
		return 0
	}
	return sorted[len(sorted)/2]
}

// table formats the results of both implementations as a Markdown table with the medians, their ratio, and every sample.
func table(ours, apache figures) string {
	var out strings.Builder
	fmt.Fprintln(&out, "| | kvorum | Apache Kafka 3.9.2 | ratio | kvorum samples | Apache Kafka samples |\n|---|---|---|---|---|---|")
	seconds := func(ds []time.Duration) string {
		var all []string
		for _, d := range ds {
			all = append(all, fmt.Sprintf("%.2f", d.Seconds()))
		}
		return strings.Join(all, ", ")
	}
	names := apache.names
	for _, name := range ours.names {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	for _, name := range names {
		ratio := "-"
		if a, b := ours.median(name), apache.median(name); a > 0 && b > 0 {
			ratio = fmt.Sprintf("%.2f", a.Seconds()/b.Seconds())
		}
		fmt.Fprintf(&out, "| %s | %.2f s | %.2f s | %s | %s | %s |\n", name, ours.median(name).Seconds(), apache.median(name).Seconds(), ratio,
			seconds(ours.samples[name]), seconds(apache.samples[name]))
	}
	return out.String()
}

// loadAverage returns the machine's load average, or "unknown" if it cannot be read.
func loadAverage() string {
	text, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return "unknown"
	}
	return strings.TrimSpace(string(text))
}

// benchmark is the run for one implementation.
type benchmark struct {
	t           *testing.T
	ctx         context.Context // the test's context
	controllers func(*benchmark) *cluster.Quorum
	rollBack    func(*benchmark)

	c *Cluster
	q *cluster.Quorum
	z *zk.Client
	w *writer
	p *prober
	figures
}

func (b *benchmark) run() figures {
	b.c = StartWith(b.ctx, b.t, 3, map[string]string{"offsets.topic.replication.factor": "3", "offsets.topic.num.partitions": "5",
		"min.insync.replicas": "2"})
	b.c.Fill(b.ctx, b.t, 12)
	adm := kadm.NewClient(b.c.Client(b.t, kgo.MetadataMinAge(50*time.Millisecond)))
	if _, err := adm.CreateTopic(b.ctx, 3, 3, nil, "load"); err != nil {
		b.t.Fatal(err)
	}
	var err error
	if b.z, err = zk.Open(b.ctx, zk.Config{Connect: b.c.Connect}); err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(b.z.Close)
	b.w, b.p = startWriter(b.t, b.c, "load"), startProber(b.t, b.c)

	for range 2 { // as many samples as the rolling restarts to migration mode produce
		b.roll(adm, "rolling restart in ZooKeeper mode, no migration", func(i int) { b.c.inZooKeeperMode(b.ctx, b.t, i) })
	}
	b.migrate(adm)
	b.failovers()
	b.rollBack(b)
	b.migrate(adm) // takes a second sample, and prepares for finalization
	b.roll(adm, "rolling restart to KRaft mode", func(i int) { b.c.inKRaftMode(b.ctx, b.t, i) })
	b.end()
	b.roll(adm, "rolling restart in KRaft mode, no migration", func(i int) {
		b.c.Brokers[i].Stop(b.t)
		cluster.StartReady(b.ctx, b.t, b.c.Brokers[i])
	})
	b.p.end()
	b.w.check(b.ctx, b.t, b.c, "load")
	return b.figures
}

// recordGaps records the longest gaps in successful produce and CreateTopics requests since began.
func (b *benchmark) recordGaps(name string, start time.Time) {
	b.p.awaitSuccess(b.t, time.Now())
	gap, create := b.w.gap(), b.p.gap(start)
	b.add("longest producer gap: "+name, gap)
	b.add("longest CreateTopics gap: "+name, create)
	b.t.Logf("%s took %.1f s: longest producer gap %.2f s, longest CreateTopics gap %.2f s", name, time.Since(start).Seconds(), gap.Seconds(),
		create.Seconds())
}

// roll restarts the brokers one at a time. It waits for all replicas to be in sync before each restart.
func (b *benchmark) roll(adm *kadm.Client, name string, restart func(i int)) {
	for i := range b.c.Brokers {
		inSync(b.ctx, b.t, adm)
		b.w.gap()
		start := time.Now()
		restart(i)
		inSync(b.ctx, b.t, adm)
		b.recordGaps(name, start)
	}
}

// migrate starts the controllers, restarts the brokers in migration mode, and waits for dual write.
func (b *benchmark) migrate(adm *kadm.Client) {
	b.q = b.controllers(b)
	const name = "rolling restart to migration mode"
	for i := range b.c.Brokers {
		inSync(b.ctx, b.t, adm)
		b.w.gap()
		start := time.Now()
		b.c.beginMigrating(b.ctx, b.t, b.q, i)
		if i == len(b.c.Brokers)-1 {
			claimed := b.claimed()
			b.add("claim to dual write", b.written("claimed").Sub(claimed))
			b.p.awaitSuccess(b.t, time.Now())
			b.add("longest CreateTopics gap: from the claim to dual write", b.p.gap(claimed))
		}
		b.c.Brokers[i].WaitReady(b.ctx, b.t)
		inSync(b.ctx, b.t, adm)
		b.recordGaps(name, start)
	}
}

// claimed waits until a KRaft controller has claimed /controller.
func (b *benchmark) claimed() time.Time {
	waitUntil(b.t, "the claim", func() bool {
		n, ok, err := b.z.Get(b.ctx, znode.ControllerPath)
		var controller struct {
			KRaftEpoch *int `json:"kraftControllerEpoch"`
		}
		return err == nil && ok && json.Unmarshal(n.Data, &controller) == nil && controller.KRaftEpoch != nil && *controller.KRaftEpoch >= 0
	})
	return time.Now()
}

// written retries the creation of a topic until the topic appears in ZooKeeper, and returns that time. Only the controller that holds the claim
// writes to ZooKeeper, so after a claim this shows that dual write is active.
func (b *benchmark) written(name string) time.Time {
	b.t.Helper()
	name = fmt.Sprint(name, "-", len(b.samples["claim to dual write"]), "-", len(b.samples["active controller killed to dual write"]))
	ctx, cancel := context.WithCancel(b.ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		try(ctx, b.c, func(ctx context.Context, adm *kadm.Client) bool {
			_, err := adm.CreateTopic(ctx, 1, 2, nil, name)
			return err == nil || strings.Contains(err.Error(), "TOPIC_ALREADY_EXISTS")
		})
	}()
	defer func() { cancel(); <-done }()
	waitUntil(b.t, "topic "+name+" in ZooKeeper", func() bool {
		_, ok, err := b.z.Get(b.ctx, znode.TopicPath(name))
		return err == nil && ok
	})
	return time.Now()
}

// failovers kills the active controller during dual write three times, or KVORUM_ROUNDS times.
func (b *benchmark) failovers() {
	n := 3
	if rounds, err := strconv.Atoi(os.Getenv("KVORUM_ROUNDS")); err == nil {
		n = rounds
	}
	for range n {
		b.w.gap()
		active := b.q.Controllers[b.q.Active(b.ctx, b.t)]
		start := time.Now()
		active.Kill()
		b.add("active controller killed to dual write", b.written("killed").Sub(start))
		b.recordGaps("active controller killed", start)
		cluster.StartReady(b.ctx, b.t, active)
		waitUntil(b.t, "the restarted controller to catch up", func() bool { // the next election needs it
			status, err := quorum.Describe(b.ctx, admin.Access{Brokers: b.q.Addresses, Timeout: timeout})
			return err == nil && !slices.ContainsFunc(status.Voters, func(v quorum.Replica) bool { return v.Lag != 0 })
		})
	}
}

// rollBackByCommand rolls back with `kvorum migrate rollback`.
func (b *benchmark) rollBackByCommand() {
	b.w.gap()
	start := time.Now()
	commands{b.ctx, b.t, b.q}.must("rollback", "--execute")
	b.awaitBrokerController(start)
	for _, n := range b.q.Controllers {
		n.Stop(b.t)
	}
}

// rollBackManually performs the manual rollback procedure for Apache Kafka as fast as a program can. It kills the controllers, raises
// /controller_epoch above their epoch, and deletes /controller and /migration. Without the higher epoch, partitions may be left without a leader.
func (b *benchmark) rollBackManually() {
	raw, _, err := client.Connect([]string{b.c.ZooKeeper.Address}, 10*time.Second, client.WithLogInfo(false))
	if err != nil {
		b.t.Fatal(err)
	}
	defer raw.Close()
	must := func(err error) {
		b.t.Helper()
		if err != nil {
			b.t.Fatal(err)
		}
	}
	_, _, err = raw.Get("/kafka" + znode.ControllerPath) // establishes the connection before the measurement
	must(err)
	b.w.gap()
	start := time.Now()
	cluster.Kill(b.q.Controllers...)
	_, err = raw.Set("/kafka"+znode.ControllerEpochPath, []byte("1000"), -1)
	must(err)
	must(raw.Delete("/kafka"+znode.ControllerPath, -1))
	must(raw.Delete("/kafka"+znode.MigrationPath, -1))
	b.awaitBrokerController(start)
}

// awaitBrokerController waits until a broker is the controller and creates topics.
func (b *benchmark) awaitBrokerController(start time.Time) {
	waitUntil(b.t, "a broker to claim /controller", func() bool {
		n, ok, err := b.z.Get(b.ctx, znode.ControllerPath)
		return err == nil && ok && strings.Contains(string(n.Data), `"kraftControllerEpoch":-1`)
	})
	b.written("rolled-back")
	b.recordGaps("rollback", start)
}

// end restarts the controllers without the migration configs, the active controller last.
func (b *benchmark) end() {
	b.w.gap()
	start := time.Now()
	last := b.q.Active(b.ctx, b.t)
	for _, i := range slices.Concat(slices.DeleteFunc([]int{0, 1, 2}, func(i int) bool { return i == last }), []int{last}) {
		restartWithoutMigration(b.ctx, b.t, b.q, i)
	}
	b.recordGaps("finalization", start)
}
