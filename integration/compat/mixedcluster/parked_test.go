package mixedcluster

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testtier"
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
	var dataDirs []string
	for _, b := range q.Brokers(ctx, t, w.driver, nil, kits...) {
		w.nodes, dataDirs = append(w.nodes, node{b.String(), b.Listener, b.ID}), append(dataDirs, b.DataDir())
	}
	brokers, metrics := q.FormatKvorumBrokers(ctx, t, kvorumBrokers, nil), loopback.Addresses(t, kvorumBrokers)
	for i, b := range brokers {
		b.AddProperties(t, map[string]string{"kvorum.metrics.listener": metrics[i]})
		w.nodes, dataDirs = append(w.nodes, node{b.String(), b.Client, b.ID}), append(dataDirs, b.DataDir())
	}
	q.RunKvorumBrokers(ctx, t, brokers)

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
	client := w.client(w.addresses(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	w.admin = kadm.NewClient(client)
	writeEach := func() {
		for p := range assignment {
			w.must(client.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: int32(p), Value: []byte("value")}).FirstErr())
		}
	}
	writeEach()
	for deadline := time.Now().Add(idlePeriod); time.Now().Before(deadline); time.Sleep(time.Second) {
		w.checkInSync(topic)
	}
	w.until("parked fetches", func() error { return w.anyParked(metrics) })

	writeEach()
	w.checkInSync(topic)
	cluster.SameBytes(ctx, t, dataDirs, topic, len(assignment))
}

// checkInSync checks that every partition of a topic has its first leader and a complete ISR. A replica that has rejoined would be listed out of order.
func (w *fixture) checkInSync(topic string) {
	w.Helper()
	topics, err := w.admin.ListTopics(w.ctx, topic)
	w.must(err)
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
	web := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: timeout}
	for _, address := range addresses {
		resp, err := web.Get("http://" + address + "/metrics")
		if err != nil {
			return err
		}
		text, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if _, value, found := strings.Cut(string(text), metric); err != nil || found && !strings.HasPrefix(value, "0") {
			return err
		}
	}
	return fmt.Errorf("none of %d brokers has a parked peer", len(addresses))
}
