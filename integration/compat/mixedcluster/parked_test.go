//go:build processes

package mixedcluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testtier"
)

// TestParkedFetchesWithApacheBrokers runs enough kvorum brokers for them to park their fetches, and two Apache Kafka brokers, which keep polling. Every
// broker leads idle partitions that every other broker follows. No ISR may change, and an acks=all write must then reach every replica.
func TestParkedFetchesWithApacheBrokers(t *testing.T) {
	testtier.Soak(t)
	// Two witnesses for each of six brokers leave some of the 15 pairs parked in both directions.
	const topic, kvorumBrokers = "idle", 6
	const idlePeriod = 50 * time.Second // a leader removes a follower after at most 1.5 times replica.lag.time.max.ms
	kits := []*peer.Kit{peer.Require(t, peer.V39), peer.Require(t, peer.V43)}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	w := &fixture{T: t, ctx: ctx, driver: kits[1].StartDriver(t)}
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, ReleaseVersion: "3.9-IV0"})
	apache, brokers := q.Brokers(ctx, t, w.driver, nil, kits...), q.FormatKvorumBrokers(ctx, t, kvorumBrokers, nil)
	var metrics []string
	for _, b := range brokers {
		metrics = append(metrics, b.EnableMetrics(t))
	}
	q.RunKvorumBrokers(ctx, t, brokers)
	w.connect(apache, brokers)

	// Each partition is on all brokers, and has its own leader.
	var assignment [][]int32
	for leader := range w.nodes {
		var replicas []int32
		for i := range w.nodes {
			replicas = append(replicas, w.nodes[(leader+i)%len(w.nodes)].id)
		}
		assignment = append(assignment, replicas)
	}
	w.create(w.nodes[0], topic, assignment...)
	client := w.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	writeEach := func() {
		for p := range assignment {
			w.NoError(client.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: int32(p), Value: []byte("value")}).FirstErr())
		}
	}
	writeEach()
	for deadline := time.Now().Add(idlePeriod); time.Now().Before(deadline); time.Sleep(time.Second) {
		w.checkInSync(topic)
	}
	w.Eventually("parked fetches", func(context.Context) error { return w.anyParked(metrics) })

	writeEach()
	w.checkInSync(topic)
	cluster.SameBytes(ctx, t, slices.Concat(cluster.DataDirs(apache...), cluster.DataDirs(brokers...)), topic, len(assignment))
}

// checkInSync checks that every partition of a topic has its first leader and a complete ISR. A replica that has rejoined would be listed out of order.
func (w *fixture) checkInSync(topic string) {
	w.Helper()
	topics, err := w.Admin().ListTopics(w.ctx, topic)
	w.NoError(err)
	if len(topics[topic].Partitions) != len(w.nodes) {
		w.Fatalf("topic %s has %d partitions, want %d: %v", topic, len(topics[topic].Partitions), len(w.nodes), topics[topic].Err)
	}
	for _, p := range topics[topic].Partitions {
		if p.LeaderEpoch != 0 || !slices.Equal(p.ISR, p.Replicas) {
			w.Fatalf("partition %d has leader epoch %d and ISR %v, want 0 and %v", p.Partition, p.LeaderEpoch, p.ISR, p.Replicas)
		}
	}
}

// anyParked returns an error unless one of the brokers with these metrics addresses has a peer with which all fetches are parked.
func (w *fixture) anyParked(addresses []string) error {
	const metric = "\nkvorum_broker_parked_peers "
	for _, address := range addresses {
		_, text, err := cluster.Get(w.ctx, address, "/metrics")
		if _, value, found := strings.Cut(text, metric); err != nil || found && !strings.HasPrefix(value, "0") {
			return err
		}
	}
	return fmt.Errorf("none of %d brokers has a parked peer", len(addresses))
}
