package replication

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
)

// longSession is a session timeout that exceeds every wait in these tests, so that session expiry cannot explain an observed event.
const longSession = "600000"

// The reasons that the active controller logs when it fences a broker.
const (
	onDeath   = "all of its listeners refused connections twice"
	hanging   = "its process is hanging"
	bySession = "no heartbeat for"
)

// logged counts the occurrences of text in the logs of all controllers.
func logged(t *testing.T, q *cluster.Quorum, text string) (n int) {
	t.Helper()
	for _, c := range q.Controllers {
		data, err := os.ReadFile(c.(*cluster.Node).Process().Log())
		if err != nil {
			t.Fatal(err)
		}
		n += strings.Count(string(data), text)
	}
	return n
}

// awaitFenced waits until a broker has left every ISR and leads no partition.
func awaitFenced(ctx context.Context, t *testing.T, admin *kadm.Client, topic string, id int32) {
	t.Helper()
	await(ctx, t, fmt.Sprintf("broker %d fenced", id), func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 250*time.Millisecond) // The request may have gone to the hanging broker.
		defer cancel()
		topics, err := admin.ListTopics(ctx, topic)
		if err != nil {
			return err
		}
		for _, p := range topics[topic].Partitions.Sorted() {
			if p.Leader < 0 || p.Leader == id || len(p.ISR) != len(p.Replicas)-1 {
				return fmt.Errorf("partition %d: leader %d, ISR %v of %v", p.Partition, p.Leader, p.ISR, p.Replicas)
			}
		}
		return topics[topic].Err
	})
}

// fencingCluster is a quorum with kvorum brokers and a topic replicated on all of them.
type fencingCluster struct {
	*cluster.Quorum
	metrics string // address of the controller's metrics listener
	brokers []*cluster.Node
	seeds   []string
}

// startFencingCluster starts one controller with the given configs, such as kvorum.broker.fence.on.death and the session timeout.
func startFencingCluster(ctx context.Context, t *testing.T, properties map[string]string) *fencingCluster {
	t.Helper()
	d := &fencingCluster{metrics: loopback.Address(t)}
	p := map[string]string{"kvorum.metrics.listener": d.metrics}
	maps.Copy(p, properties)
	d.Quorum = cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, Properties: p})
	return d
}

// start starts n kvorum brokers.
func (d *fencingCluster) start(ctx context.Context, t *testing.T, n int) {
	t.Helper()
	d.brokers = d.StartKvorumBrokers(ctx, t, n, nil)
	d.seeds, _ = addresses(d.brokers)
}

// awaitMonitored waits until the controller is monitoring all three brokers, so that it would detect the death of any of them.
func (d *fencingCluster) awaitMonitored(ctx context.Context, t *testing.T) {
	t.Helper()
	await(ctx, t, "the controller monitors all brokers", func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+d.metrics+"/metrics", nil)
		if err != nil {
			return err
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err == nil && !strings.Contains(string(text), "\nkvorum_controller_brokers_in_sight 3\n") {
			err = errors.New("kvorum_controller_brokers_in_sight is not 3")
		}
		return err
	})
}

func (d *fencingCluster) topic(ctx context.Context, t *testing.T) {
	t.Helper()
	admin, min := kadm.NewClient(newClient(t, kgo.SeedBrokers(d.seeds...))), "2"
	create(ctx, t, admin, 6, 3, map[string]*string{"min.insync.replicas": &min}, "t")
	awaitISR(ctx, t, admin, "t", 3)
}

// kill waits until all brokers are monitored, injects a fault into broker id, and returns when every partition has a new leader.
func (d *fencingCluster) kill(ctx context.Context, t *testing.T, id int32, kill func(), witness int) {
	t.Helper()
	d.awaitMonitored(ctx, t)
	admin, start := d.admin(t, witness), time.Now()
	kill()
	awaitFenced(ctx, t, admin, "t", id)
	t.Logf("new leaders %v after the fault of broker %d", time.Since(start).Round(time.Millisecond), id)
}

// admin returns a client bootstrapped from one broker, which must stay alive. Otherwise the test would measure the client's wait for a dead broker.
func (d *fencingCluster) admin(t *testing.T, broker int) *kadm.Client {
	return kadm.NewClient(newClient(t, kgo.SeedBrokers(d.seeds[broker%len(d.seeds)])))
}

// TestKilledBrokerIsFencedImmediately kills brokers whose sessions outlast the test. Their partitions must get new leaders because the controller proves
// that the process is dead. A restarted broker must rejoin the ISR immediately, whether or not it was fenced first.
func TestKilledBrokerIsFencedImmediately(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	d := startFencingCluster(ctx, t, map[string]string{"broker.session.timeout.ms": longSession})
	d.start(ctx, t, 3)
	d.topic(ctx, t)
	for round := range rounds(t, 3) {
		b, admin := d.brokers[round%3], d.admin(t, round+1)
		d.kill(ctx, t, b.ID, b.Kill, round+1)
		started := time.Now()
		b.Start(t)
		awaitISR(ctx, t, admin, "t", 3)
		t.Logf("in sync %v after its start", time.Since(started).Round(time.Millisecond))
		d.awaitMonitored(ctx, t)
		started = time.Now()
		b.Kill()
		b.Start(t)
		b.WaitReady(ctx, t)
		awaitISR(ctx, t, admin, "t", 3)
		t.Logf("in sync %v after a kill and an immediate restart", time.Since(started).Round(time.Millisecond))
	}
	if n := logged(t, d.Quorum, bySession); n > 0 {
		t.Errorf("%d brokers were fenced because their session expired", n)
	}
	if n := logged(t, d.Quorum, onDeath); n < rounds(t, 3) {
		t.Errorf("%d brokers were fenced on proof of death", n)
	}
}

// TestKilledBrokerIsFencedBeforeFirstHeartbeat makes heartbeats so rare that a restarted controller receives none before a broker is killed. The
// controller's own connection to the broker must suffice to detect the death.
func TestKilledBrokerIsFencedBeforeFirstHeartbeat(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	d := startFencingCluster(ctx, t, map[string]string{"broker.session.timeout.ms": longSession})
	d.brokers = d.StartKvorumBrokers(ctx,
		t, 3, map[string]string{"broker.heartbeat.interval.ms": "100000", "broker.session.timeout.ms": longSession})
	d.seeds, _ = addresses(d.brokers)
	d.topic(ctx, t)
	d.awaitMonitored(ctx, t)
	d.Controllers[0].Kill()
	d.Controllers[0].Start(t)
	d.kill(ctx, t, d.brokers[0].ID, d.brokers[0].Kill, 1)
	if n := logged(t, d.Quorum, onDeath); n != 1 {
		t.Errorf("%d brokers were fenced on proof of death", n)
	}
}

// TestPausedBrokerIsNotProvenDead pauses a broker, whose sockets the kernel keeps open. With hang detection disabled, the broker must be fenced only
// when its session expires.
func TestPausedBrokerIsNotProvenDead(t *testing.T) {
	fencedBySession(t, map[string]string{"broker.session.timeout.ms": "6000", "kvorum.broker.hang.timeout.ms": "0"}, (*cluster.Node).Pause)
}

// TestHangingBrokerIsFenced checks that the partitions of a hanging broker get new leaders long before its session expires. When the broker resumes,
// it must rejoin the ISR with nothing lost.
func TestHangingBrokerIsFenced(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	d := startFencingCluster(ctx, t, map[string]string{"broker.session.timeout.ms": longSession})
	d.start(ctx, t, 3)
	d.topic(ctx, t)
	for round := range rounds(t, 1) {
		b, admin := d.brokers[round%3], d.admin(t, round+1)
		d.kill(ctx, t, b.ID, b.Pause, round+1)
		writer := newClient(t, kgo.SeedBrokers(d.seeds[(round+1)%3]), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		for p := range int32(6) {
			if err := writer.ProduceSync(ctx, &kgo.Record{Topic: "t", Partition: p, Value: []byte("while it hangs")}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		b.Resume()
		awaitISR(ctx, t, admin, "t", 3)
	}
	if hung, died, expired := logged(t, d.Quorum, hanging), logged(t, d.Quorum, onDeath), logged(t, d.Quorum, bySession); hung < rounds(t, 1) || died+expired > 0 {
		t.Errorf("brokers fenced: %d as hanging, %d on proof of death, %d for an expired session", hung, died, expired)
	}
}

// TestFencingOnDeathIsOff checks that with kvorum.broker.fence.on.death=false, a killed broker is fenced when its session expires.
func TestFencingOnDeathIsOff(t *testing.T) {
	fencedBySession(t, map[string]string{"broker.session.timeout.ms": "6000", "kvorum.broker.fence.on.death": "false"}, (*cluster.Node).Kill)
}

func fencedBySession(t *testing.T, properties map[string]string, fault func(*cluster.Node)) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	d := startFencingCluster(ctx, t, properties)
	d.start(ctx, t, 3)
	d.topic(ctx, t)
	if properties["kvorum.broker.fence.on.death"] != "false" {
		d.awaitMonitored(ctx, t)
	}
	b, started := d.brokers[0], time.Now()
	fault(b)
	awaitFenced(ctx, t, d.admin(t, 1), "t", b.ID)
	t.Logf("new leaders after %v", time.Since(started).Round(time.Millisecond))
	if died, expired := logged(t, d.Quorum, onDeath), logged(t, d.Quorum, bySession); died != 0 || expired == 0 {
		t.Errorf("%d brokers were fenced on proof of death and %d because their session expired", died, expired)
	}
}

// TestKilledApacheBrokerIsFencedImmediately checks that death detection also works for an Apache Kafka broker.
func TestKilledApacheBrokerIsFencedImmediately(t *testing.T) {
	kit := peer.Require(t, peer.V43)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	d := startFencingCluster(ctx, t, map[string]string{"broker.session.timeout.ms": longSession})
	apache := d.Brokers(ctx, t, kit.StartDriver(t), nil, kit)[0]
	d.start(ctx, t, 2)
	d.topic(ctx, t)
	for range 2 {
		d.kill(ctx, t, apache.ID, apache.Kill, 0)
		started := time.Now()
		apache.Start(t)
		awaitISR(ctx, t, d.admin(t, 0), "t", 3)
		t.Logf("in sync %v after its start", time.Since(started).Round(time.Millisecond))
	}
	if n := logged(t, d.Quorum, bySession); n > 0 {
		t.Errorf("%d brokers were fenced because their session expired", n)
	}
}
