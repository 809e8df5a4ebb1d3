package replication

import (
	"context"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testtier"
)

// rounds returns the number of repetitions for a test. It is few by default, and scales up if KVORUM_ROUNDS exceeds the CI value of 20.
func rounds(t *testing.T, few int) int {
	t.Helper()
	text := os.Getenv("KVORUM_ROUNDS")
	if text == "" {
		return few
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		t.Fatalf("invalid KVORUM_ROUNDS=%q: must be a positive integer", text)
	}
	return max(few, few*n/20)
}

func addresses(brokers []*cluster.Node) (out, dirs []string) {
	for _, b := range brokers {
		out, dirs = append(out, b.Client), append(dirs, b.DataDir())
	}
	return out, dirs
}

// load is a producer writing to a six-partition topic on three brokers, with replication factor 3, min.insync.replicas=2 and a short broker session
// timeout.
type load struct {
	clusterID   string
	brokers     []*cluster.Node
	seeds, dirs []string
	admin       *kadm.Client
	producer    *producer
}

const loadTopic, loadPartitions = "t", 6

func startLoad(ctx context.Context, t *testing.T, controllers int) *load {
	t.Helper()
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: controllers, Properties: map[string]string{"broker.session.timeout.ms": "3000"}})
	l := &load{clusterID: q.ClusterID, brokers: q.StartKvorumBrokers(ctx,
		t, 3, map[string]string{"broker.session.timeout.ms": "3000", "broker.heartbeat.interval.ms": "500"})}
	l.seeds, l.dirs = addresses(l.brokers)
	l.admin = kadm.NewClient(newClient(t, kgo.SeedBrokers(l.seeds...)))
	min := "2"
	create(ctx, t, l.admin, loadPartitions, 3, map[string]*string{"min.insync.replicas": &min}, loadTopic)
	l.awaitISR(ctx, t, 3)
	l.producer = startProducer(t, l.seeds, loadTopic, loadPartitions)
	return l
}

func (l *load) awaitISR(ctx context.Context, t *testing.T, size int) {
	t.Helper()
	awaitISR(ctx, t, l.admin, loadTopic, size)
}

// finish stops the load. It checks that every acknowledged record exists once and in order, and that the replicas are byte-identical.
func (l *load) finish(ctx context.Context, t *testing.T) {
	t.Helper()
	l.producer.finish(ctx, l.seeds)
	t.Logf("%d bytes are identical on all replicas", cluster.SameBytes(ctx, t, l.dirs, loadTopic, loadPartitions))
}

// TestKilledBrokersComeBack kills each broker in turn under load. Leadership must move, the broker must rejoin every ISR, no acknowledged record may
// be lost or duplicated, and the replicas must end up identical.
func TestKilledBrokersComeBack(t *testing.T) {
	testtier.Soak(t, "KVORUM_ROUNDS") // TestReferenceFaults (integration/faults/randomized) runs for every change.
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	l := startLoad(ctx, t, 3)
	l.producer.more(ctx, 300)
	for round := range rounds(t, 3) {
		b := l.brokers[round%len(l.brokers)]
		b.Kill()
		l.awaitISR(ctx, t, 2)
		l.producer.more(ctx, 300)
		b.Start(t)
		b.WaitReady(ctx, t)
		start := time.Now()
		l.awaitISR(ctx, t, 3)
		t.Logf("round %d: in sync %v after the start", round, time.Since(start).Round(time.Millisecond))
		l.producer.more(ctx, 300)
	}
	l.finish(ctx, t)
}

// TestAllBrokersKilledSimultaneously kills all brokers simultaneously under load, and then pauses one for longer than its session timeout. No acknowledged
// record may be lost, duplicated or reordered, and the replicas must end up identical.
func TestAllBrokersKilledSimultaneously(t *testing.T) {
	testtier.Soak(t, "KVORUM_ROUNDS") // TestReferenceFaults (integration/faults/randomized) runs for every change.
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	l := startLoad(ctx, t, 1)
	for round := range rounds(t, 1) {
		l.producer.more(ctx, 300)
		for _, b := range l.brokers {
			b.Kill()
		}
		for _, b := range l.brokers {
			b.Start(t)
		}
		for _, b := range l.brokers {
			b.WaitReady(ctx, t)
		}
		start := time.Now()
		l.awaitISR(ctx, t, 3)
		t.Logf("round %d: all in sync %v after the start", round, time.Since(start).Round(time.Millisecond))
		paused := l.brokers[round%len(l.brokers)]
		paused.Pause()
		start = time.Now()
		l.awaitISR(ctx, t, 2)
		t.Logf("round %d: %s left the ISR %v after it was paused", round, paused, time.Since(start).Round(time.Millisecond))
		l.producer.more(ctx, 300)
		paused.Resume()
		start = time.Now()
		l.awaitISR(ctx, t, 3)
		t.Logf("round %d: %s is in sync %v after it resumed", round, paused, time.Since(start).Round(time.Millisecond))
	}
	l.finish(ctx, t)
}
