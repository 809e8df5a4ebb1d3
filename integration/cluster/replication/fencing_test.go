//go:build processes

package replication

import (
	"context"
	"errors"
	"fmt"
	"maps"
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

// awaitFenced waits until a broker has left every ISR and leads no partition.
func awaitFenced(ctx context.Context, t *testing.T, admin *kadm.Client, topic string, id int32) {
	t.Helper()
	cluster.Eventually(ctx, t, fmt.Sprintf("broker %d fenced", id), func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 250*time.Millisecond) // The request may have gone to the hanging broker.
		defer cancel()
		return cluster.CheckPartitions(ctx, admin, topic, func(p kadm.PartitionDetail) bool {
			return p.Leader >= 0 && p.Leader != id && len(p.ISR) == len(p.Replicas)-1
		})
	})
}

// fencing is a cluster with one controller, whose monitoring of the brokers a test can observe.
type fencing struct {
	*cluster.Deployment
	metrics string // address of the controller's metrics listener
}

// startController starts the controller with the given configs, such as kvorum.broker.fence.on.death and the session timeout.
func startController(ctx context.Context, t *testing.T, properties map[string]string) *fencing {
	t.Helper()
	p := map[string]string{"kvorum.metrics.listener": loopback.Address(t)}
	maps.Copy(p, properties)
	d := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, Properties: p}).Deployment(t)
	d.Options = quick
	return &fencing{d, p["kvorum.metrics.listener"]}
}

// startFencing is like startController. It also starts three brokers, and creates the topic t on all of them.
func startFencing(ctx context.Context, t *testing.T, properties map[string]string) *fencing {
	t.Helper()
	d := startController(ctx, t, properties)
	d.Brokers = d.Quorum.StartKvorumBrokers(ctx, t, 3, nil)
	createReplicated(ctx, t, d.Admin(), "t", 6)
	return d
}

// logged counts the occurrences of text in the controller's log.
func (d *fencing) logged(t *testing.T, text string) int {
	return cluster.Logged(t, text, d.Controllers...)
}

// awaitMonitored waits until the controller is monitoring all three brokers, so that it would detect the death of any of them.
func (d *fencing) awaitMonitored(ctx context.Context, t *testing.T) {
	t.Helper()
	cluster.Eventually(ctx, t, "the controller monitors all brokers", func(ctx context.Context) error {
		_, text, err := cluster.Get(ctx, d.metrics, "/metrics")
		if err == nil && !strings.Contains(text, "\nkvorum_controller_brokers_in_sight 3\n") {
			err = errors.New("kvorum_controller_brokers_in_sight is not 3")
		}
		return err
	})
}

// kill waits until all brokers are monitored, injects a fault into broker id, and returns when every partition has a new leader.
func (d *fencing) kill(ctx context.Context, t *testing.T, id int32, kill func(), witness int) {
	t.Helper()
	d.awaitMonitored(ctx, t)
	admin, start := d.admin(witness), time.Now()
	kill()
	awaitFenced(ctx, t, admin, "t", id)
	t.Logf("new leaders %v after the fault of broker %d", time.Since(start).Round(time.Millisecond), id)
}

// admin returns a client bootstrapped from one broker, which must stay alive. Otherwise the test would measure the client's wait for a dead broker.
func (d *fencing) admin(broker int) *kadm.Client {
	return kadm.NewClient(d.NewClient(kgo.SeedBrokers(d.Brokers[broker%len(d.Brokers)].Client)))
}

// TestKilledBrokerIsFencedImmediately kills brokers whose sessions outlast the test. Their partitions must get new leaders because the controller proves
// that the process is dead. A restarted broker must rejoin the ISR immediately, whether or not it was fenced first.
func TestKilledBrokerIsFencedImmediately(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	d := startFencing(ctx, t, map[string]string{"broker.session.timeout.ms": longSession})
	for round := range rounds(t, 3) {
		b, admin := d.Brokers[round%3], d.admin(round+1)
		d.kill(ctx, t, b.ID, b.Kill, round+1)
		started := time.Now()
		b.Start(t)
		cluster.AwaitISR(ctx, t, admin, "t", 3)
		t.Logf("in sync %v after its start", time.Since(started).Round(time.Millisecond))
		d.awaitMonitored(ctx, t)
		started = time.Now()
		b.Kill()
		cluster.StartReady(ctx, t, b)
		cluster.AwaitISR(ctx, t, admin, "t", 3)
		t.Logf("in sync %v after a kill and an immediate restart", time.Since(started).Round(time.Millisecond))
	}
	if n := d.logged(t, bySession); n > 0 {
		t.Errorf("%d brokers were fenced because their session expired", n)
	}
	if n := d.logged(t, onDeath); n < rounds(t, 3) {
		t.Errorf("%d brokers were fenced on proof of death", n)
	}
}

// TestKilledBrokerIsFencedBeforeFirstHeartbeat makes heartbeats so rare that a restarted controller receives none before a broker is killed. The
// controller's own connection to the broker must suffice to detect the death.
func TestKilledBrokerIsFencedBeforeFirstHeartbeat(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	d := startController(ctx, t, map[string]string{"broker.session.timeout.ms": longSession})
	d.Brokers = d.Quorum.StartKvorumBrokers(ctx,
		t, 3, map[string]string{"broker.heartbeat.interval.ms": "100000", "broker.session.timeout.ms": longSession})
	createReplicated(ctx, t, d.Admin(), "t", 6)
	d.awaitMonitored(ctx, t)
	d.Controllers[0].Kill()
	d.Controllers[0].Start(t)
	d.kill(ctx, t, d.Brokers[0].ID, d.Brokers[0].Kill, 1)
	if n := d.logged(t, onDeath); n != 1 {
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
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	d := startFencing(ctx, t, map[string]string{"broker.session.timeout.ms": longSession})
	for round := range rounds(t, 1) {
		b, admin := d.Brokers[round%3], d.admin(round+1)
		d.kill(ctx, t, b.ID, b.Pause, round+1)
		writer := newClient(t, kgo.SeedBrokers(d.Bootstrap()[(round+1)%3]), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		for p := range int32(6) {
			cluster.Produce(ctx, t, writer, &kgo.Record{Topic: "t", Partition: p, Value: []byte("while it hangs")})
		}
		b.Resume()
		cluster.AwaitISR(ctx, t, admin, "t", 3)
	}
	if hung, died, expired := d.logged(t, hanging), d.logged(t, onDeath), d.logged(t, bySession); hung < rounds(t, 1) || died+expired > 0 {
		t.Errorf("brokers fenced: %d as hanging, %d on proof of death, %d for an expired session", hung, died, expired)
	}
}

// TestFencingOnDeathIsOff checks that with kvorum.broker.fence.on.death=false, a killed broker is fenced when its session expires.
func TestFencingOnDeathIsOff(t *testing.T) {
	fencedBySession(t, map[string]string{"broker.session.timeout.ms": "6000", "kvorum.broker.fence.on.death": "false"}, (*cluster.Node).Kill)
}

func fencedBySession(t *testing.T, properties map[string]string, fault func(*cluster.Node)) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	d := startFencing(ctx, t, properties)
	if properties["kvorum.broker.fence.on.death"] != "false" {
		d.awaitMonitored(ctx, t)
	}
	b, started := d.Brokers[0], time.Now()
	fault(b)
	awaitFenced(ctx, t, d.admin(1), "t", b.ID)
	t.Logf("new leaders after %v", time.Since(started).Round(time.Millisecond))
	if died, expired := d.logged(t, onDeath), d.logged(t, bySession); died != 0 || expired == 0 {
		t.Errorf("%d brokers were fenced on proof of death and %d because their session expired", died, expired)
	}
}

// TestKilledApacheBrokerIsFencedImmediately checks that death detection also works for an Apache Kafka broker.
func TestKilledApacheBrokerIsFencedImmediately(t *testing.T) {
	kit := peer.Require(t, peer.V43)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	d := startController(ctx, t, map[string]string{"broker.session.timeout.ms": longSession})
	apache := d.Quorum.Brokers(ctx, t, kit.StartDriver(t), nil, kit)[0]
	d.Brokers = d.Quorum.StartKvorumBrokers(ctx, t, 2, nil)
	createReplicated(ctx, t, d.Admin(), "t", 6)
	for range 2 {
		d.kill(ctx, t, apache.ID, apache.Kill, 0)
		started := time.Now()
		apache.Start(t)
		cluster.AwaitISR(ctx, t, d.admin(0), "t", 3)
		t.Logf("in sync %v after its start", time.Since(started).Round(time.Millisecond))
	}
	if n := d.logged(t, bySession); n > 0 {
		t.Errorf("%d brokers were fenced because their session expired", n)
	}
}
