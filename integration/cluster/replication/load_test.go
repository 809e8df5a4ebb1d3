//go:build processes

package replication

import (
	"context"
	"testing"

	"kvorum/integration/kit/cluster"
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
