package replication

import (
	"context"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testtier"
)

// rounds returns the number of repetitions for a test. It is few by default, and scales up if KVORUM_ROUNDS exceeds the CI value of 20.
func rounds(t *testing.T, few int) int {
	t.Helper()
	return max(few, few*cluster.EnvInt(t, "KVORUM_ROUNDS", 20)/20)
}

// load is a producer writing to a six-partition topic on three brokers, with replication factor 3, min.insync.replicas=2 and a short broker session
// timeout.
type load struct {
	*cluster.Deployment
	producer *producer
}

const loadTopic, loadPartitions = "t", 6

func startLoad(ctx context.Context, t *testing.T, controllers int) *load {
	t.Helper()
	d := startCluster(ctx, t, controllers, map[string]string{"broker.session.timeout.ms": "3000"},
		3, map[string]string{"broker.session.timeout.ms": "3000", "broker.heartbeat.interval.ms": "500"})
	createReplicated(ctx, t, d.Admin(), loadTopic, loadPartitions)
	return &load{d, startProducer(t, d.Bootstrap(), loadTopic, loadPartitions)}
}

// finish stops the load. It checks that every acknowledged record exists once and in order, and that the replicas are byte-identical.
func (l *load) finish(ctx context.Context, t *testing.T) {
	t.Helper()
	l.producer.finish(ctx, l.Bootstrap())
	t.Logf("%d bytes are identical on all replicas", cluster.SameBytes(ctx, t, cluster.DataDirs(l.Brokers...), loadTopic, loadPartitions))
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
		b := l.Brokers[round%len(l.Brokers)]
		b.Kill()
		cluster.AwaitISR(ctx, t, l.Admin(), loadTopic, 2)
		l.producer.more(ctx, 300)
		cluster.StartReady(ctx, t, b)
		start := time.Now()
		cluster.AwaitISR(ctx, t, l.Admin(), loadTopic, 3)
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
		cluster.Kill(l.Brokers...)
		cluster.StartReady(ctx, t, l.Brokers...)
		start := time.Now()
		cluster.AwaitISR(ctx, t, l.Admin(), loadTopic, 3)
		t.Logf("round %d: all in sync %v after the start", round, time.Since(start).Round(time.Millisecond))
		paused := l.Brokers[round%len(l.Brokers)]
		paused.Pause()
		start = time.Now()
		cluster.AwaitISR(ctx, t, l.Admin(), loadTopic, 2)
		t.Logf("round %d: %s left the ISR %v after it was paused", round, paused, time.Since(start).Round(time.Millisecond))
		l.producer.more(ctx, 300)
		paused.Resume()
		start = time.Now()
		cluster.AwaitISR(ctx, t, l.Admin(), loadTopic, 3)
		t.Logf("round %d: %s is in sync %v after it resumed", round, paused, time.Since(start).Round(time.Millisecond))
	}
	l.finish(ctx, t)
}
