//go:build processes

package zookeeper

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
	"kvorum/migration/driver"
	"kvorum/migration/progress"
	"kvorum/migration/zk"
)

// killer kills the active controller as it enters a given migration state.
type killer struct {
	t      testing.TB
	q      *cluster.Quorum
	seen   []int // length of each controller's output at the last kill
	kills  int
	random *rand.Rand
}

func newKiller(t testing.TB, q *cluster.Quorum) *killer {
	return &killer{t: t, q: q, seen: make([]int, len(q.Controllers)), random: rand.New(rand.NewPCG(1, 2))}
}

// log returns a controller's log output.
func (k *killer) log(i int) []byte {
	k.t.Helper()
	text, err := os.ReadFile(filepath.Join(k.q.Controllers[i].(*cluster.Node).Dir, "server.log"))
	if err != nil {
		k.t.Fatal(err)
	}
	return text
}

// inState waits until a controller has entered state s since the last kill, and returns the controller's index.
func (k *killer) inState(s driver.State) (controller int) {
	k.t.Helper()
	for deadline := time.Now().Add(timeout); ; time.Sleep(time.Millisecond) {
		for i := range k.q.Controllers {
			if text := k.log(i); bytes.Contains(text[min(k.seen[i], len(text)):], []byte("to="+s.String()+" ")) {
				return i
			}
		}
		if time.Now().After(deadline) {
			k.t.Fatalf("no controller entered %v after kill %d", s, k.kills)
		}
	}
}

// kill waits for a controller to enter state s, kills it after a random time of at most delay, and restarts it.
func (k *killer) kill(s driver.State, delay time.Duration) {
	k.t.Helper()
	i := k.inState(s)
	if delay > 0 {
		time.Sleep(time.Duration(k.random.Int64N(int64(delay)))) // randomizes the moment of the kill
	}
	n := k.q.Controllers[i].(*cluster.Node)
	for j := range k.q.Controllers {
		k.seen[j] = len(k.log(j)) // measured before the kill, because the next controller may take over quickly
	}
	n.Kill()
	k.kills++
	text := k.log(i)
	k.seen[i] = len(text)
	k.t.Logf("kill %d: controller %d entered %v and died in %s", k.kills, n.ID, s, lastState(text))
	n.Start(k.t)
}

// lastState returns the last migration state in a controller's log output.
func lastState(log []byte) string {
	_, state, _ := strings.Cut(string(log[max(0, bytes.LastIndex(log, []byte(" to="))):]), " to=")
	state, _, _ = strings.Cut(state, " ")
	return state
}

// TestKilledAnywhere kills the active controller 30 times during one migration of three Kafka 3.9.2 brokers, while an idempotent producer is running.
// It kills in every state, and at random moments of dual write while topics are being created. It runs only with KVORUM_CRASHES=all; TestRollbackToZooKeeper
// performs three kills in every run.
func TestKilledAnywhere(t *testing.T) {
	testtier.Manual(t, "KVORUM_CRASHES=all")
	ctx := t.Context()
	c := StartWith(ctx, t, 3, map[string]string{"offsets.topic.replication.factor": "3", "offsets.topic.num.partitions": "5",
		"min.insync.replicas": "2"})
	c.Fill(ctx, t, 60)
	adm := kadm.NewClient(c.Client(t))
	createTopic(ctx, t, adm, "load")
	z, err := zk.Open(ctx, zk.Config{Connect: c.Connect})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(z.Close)
	w := startWriter(t, c, "load")
	q := c.Controllers(ctx, t, 3, nil)
	k, b := newKiller(t, q), &rollbackRun{commands: commands{ctx, t, q}, c: c, z: z}
	k.kill(driver.WaitForBrokers, 0)
	k.kill(driver.WaitForBrokers, 300*time.Millisecond)
	c.Migrate(ctx, t, q, 0)
	k.kill(driver.WaitForBrokers, 0)
	c.Migrate(ctx, t, q, 1)
	k.kill(driver.WaitForBrokers, 0)
	c.beginMigrating(ctx, t, q, 2)
	k.kill(driver.BecomeController, 0)
	k.kill(driver.Copying, 10*time.Millisecond)
	k.kill(driver.Syncing, 0)
	for range 3 {
		k.kill(driver.Syncing, 30*time.Millisecond)
	}
	c.Brokers[2].WaitReady(ctx, t)
	k.inDualWrite(c, 13, "dual-")
	for i := range c.Brokers {
		c.inKRaftMode(ctx, t, i)
		k.inDualWrite(c, 2, fmt.Sprint("hybrid-", i, "-"))
	}
	b.verify()
	b.status("KRaft mode", func(p *progress.Progress) bool { return len(p.KRaftMode) == 3 && inState(driver.DualWrite)(p) })
	for i := range q.Controllers {
		k.seen[i] = len(k.log(i))
	}
	finalizeErr, backup := make(chan error, 1), filepath.Join(t.TempDir(), "kept.jsonl")
	go func() {
		out, err := b.migrate("finalize", "--execute", "--export", backup)
		if err != nil {
			err = fmt.Errorf("%w: %s", err, out)
		}
		finalizeErr <- err
	}()
	k.kill(driver.KRaft, 0)
	if err := <-finalizeErr; err != nil {
		t.Errorf("finalize while the controller is killed: %v", err)
	}
	b.status("the migration to be finalized", inState(driver.KRaft))
	createTopic(ctx, t, adm, "finalized")
	t.Logf("%d kills, longest producer gap %v", k.kills, w.gap())
	w.check(ctx, t, c, "load")
}

// inDualWrite kills the active controller n times while topics are being created. Every topic whose creation was acknowledged must exist afterward.
func (k *killer) inDualWrite(c *Cluster, n int, prefix string) {
	k.t.Helper()
	t := k.t.(*testing.T)
	m := startTopicCreator(t, c, prefix)
	for range n {
		k.kill(driver.DualWrite, 200*time.Millisecond)
		start := time.Now()
		k.inState(driver.DualWrite)
		took := time.Since(start)
		m.count(t, m.count(t, 0))
		k.t.Logf("dual write resumed after %v, next topic created after %v", took, time.Since(start))
	}
	gap := m.end()
	awaitTopics(t.Context(), t, kadm.NewClient(c.Client(t)), m.created)
	t.Logf("all %d created topics exist, longest gap between creations %v", len(m.created), gap)
}
