//go:build processes

package metadata

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
)

// offlineRecords is the number of metadata records that are written while a broker is offline.
const offlineRecords = 50_000

// TestBrokerCatchesUpByLog stops a broker, writes 50,000 metadata records, and restarts the broker. The broker must catch up from the log alone and
// serve the latest metadata.
func TestBrokerCatchesUpByLog(t *testing.T) {
	runCatchUp(t, nil, func(t *testing.T, metrics string) {
		if start := metric(t, metrics, "kafka_raft_log_start_offset"); start != 0 {
			t.Errorf("log start offset is %d, want 0: this test needs a log that was not truncated", start)
		}
	})
}

// TestBrokerCatchesUpBySnapshot is like TestBrokerCatchesUpByLog, but the controller truncates its log while the broker is offline. The broker's log
// end offset is then below the controller's log start offset.
func TestBrokerCatchesUpBySnapshot(t *testing.T) {
	small := map[string]string{"metadata.log.max.record.bytes.between.snapshots": "100000", "metadata.max.retention.bytes": "200000"}
	runCatchUp(t, small, func(t *testing.T, metrics string) {
		cluster.WaitUntil(t, "the controller truncates its log", func() bool { return metric(t, metrics, "kafka_raft_log_start_offset") >= offlineRecords/2 })
	})
}

// node is an Apache Kafka or kvorum broker and its client address.
type node struct {
	cluster.Server
	address string
}

// implementations maps each broker implementation to a function that starts such a broker against a quorum.
var implementations = map[string]func(ctx context.Context, t *testing.T, q *cluster.Quorum) node{
	string(peer.V39): func(ctx context.Context, t *testing.T, q *cluster.Quorum) node { return apache(ctx, t, q, peer.V39) },
	string(peer.V43): func(ctx context.Context, t *testing.T, q *cluster.Quorum) node { return apache(ctx, t, q, peer.V43) },
	"kvorum":         func(ctx context.Context, t *testing.T, q *cluster.Quorum) node { return kvorum(ctx, t, q, nil) },
}

func apache(ctx context.Context, t *testing.T, q *cluster.Quorum, v peer.Version) node {
	kit := peer.Require(t, v)
	b := q.Brokers(ctx, t, kit.StartDriver(t), nil, kit)[0]
	return node{b, b.Listener}
}

func kvorum(ctx context.Context, t *testing.T, q *cluster.Quorum, properties map[string]string) node {
	b := q.StartKvorumBrokers(ctx, t, 1, properties)[0]
	return node{b, b.Client}
}

// runCatchUp is the scenario of the two catch-up tests. It calls whileOffline while the broker is stopped.
func runCatchUp(t *testing.T, properties map[string]string, whileOffline func(t *testing.T, metrics string)) {
	for name, start := range implementations {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			metrics := loopback.Address(t)
			p := map[string]string{"kvorum.metrics.listener": metrics}
			maps.Copy(p, properties)
			q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, ReleaseVersion: "3.9", Properties: p})
			broker := start(ctx, t, q)
			createTopic(ctx, t, q.Addresses[0], "before")
			broker.Stop(t)
			writeRecords(ctx, t, q.Addresses[0], offlineRecords)
			whileOffline(t, metrics)
			cluster.StartReady(ctx, t, broker)
			createTopic(ctx, t, q.Addresses[0], "after")
			waitForTopics(ctx, t, broker.address, "before", "after")
			if truncated := properties != nil; truncated != hasFetched(t, snapshots(t, broker)) {
				t.Errorf("broker has snapshots %v, want a fetched snapshot: %v", snapshots(t, broker), truncated)
			}
		})
	}
}

// metadataDir returns the directory of a broker's metadata log.
func metadataDir(b node) string { return filepath.Join(b.DataDir(), "__cluster_metadata-0") }

// snapshots returns the paths of a broker's snapshots.
func snapshots(t *testing.T, b node) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(metadataDir(b), "*.checkpoint"))
	if err != nil {
		t.Fatal(err)
	}
	return paths
}

// TestBrokerStartsFromItsOwnSnapshot checks that a kvorum broker that has taken snapshots and truncated its metadata log restarts from its local
// state after it is killed.
func TestBrokerStartsFromItsOwnSnapshot(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1})
	broker := kvorum(ctx, t, q, map[string]string{"metadata.log.max.record.bytes.between.snapshots": "100000",
		"metadata.max.retention.bytes": "200000"})
	createTopic(ctx, t, q.Addresses[0], "before")
	writeRecords(ctx, t, q.Addresses[0], offlineRecords)
	cluster.WaitUntil(t, "the broker has a late snapshot", func() bool { return hasFetched(t, snapshots(t, broker)) })
	broker.Kill()
	cluster.StartReady(ctx, t, broker)
	createTopic(ctx, t, q.Addresses[0], "after")
	waitForTopics(ctx, t, broker.address, "before", "after")
	broker.Stop(t)
}

// TestBrokerWithoutItsMetadata deletes the metadata log of a kvorum broker and keeps its partition logs. The broker must fetch the metadata again and
// serve its existing records.
func TestBrokerWithoutItsMetadata(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1})
	broker := kvorum(ctx, t, q, nil)
	createTopic(ctx, t, q.Addresses[0], "before")
	waitForTopics(ctx, t, broker.address, "before")
	c := cluster.NewClient(t, kgo.SeedBrokers(broker.address))
	const records = 20
	for i := range records {
		cluster.Produce(ctx, t, c, &kgo.Record{Topic: "before", Value: fmt.Append(nil, i)})
	}
	broker.Stop(t)
	if err := os.RemoveAll(metadataDir(broker)); err != nil {
		t.Fatal(err)
	}
	cluster.StartReady(ctx, t, broker)
	createTopic(ctx, t, q.Addresses[0], "after")
	waitForTopics(ctx, t, broker.address, "before", "after")
	reader := cluster.NewClient(t, kgo.SeedBrokers(broker.address), kgo.ConsumeTopics("before"))
	defer reader.Close()
	cluster.Consume(ctx, t, reader, records)
	broker.Stop(t)
}

// hasFetched reports whether one of the snapshots ends far into the log. A broker with the default config does not take a snapshot of its own that
// early.
func hasFetched(t *testing.T, snapshots []string) bool {
	t.Helper()
	for _, path := range snapshots {
		name := filepath.Base(path)
		end, err := strconv.ParseInt(regexp.MustCompile(`^\d{20}`).FindString(name), 10, 64)
		if err == nil && end > offlineRecords/2 {
			return true
		}
	}
	return false
}

// writeRecords alters client quotas until n metadata records are written. Quota changes are the cheapest records for a broker to apply.
func writeRecords(ctx context.Context, t *testing.T, controller string, n int) {
	t.Helper()
	const each = 1000
	client := cluster.NewClient(t, kgo.SeedBrokers(controller))
	for round := range n / each {
		req := kmsg.NewPtrAlterClientQuotasRequest()
		for i := range each {
			entry := kmsg.NewAlterClientQuotasRequestEntry()
			name := fmt.Sprintf("user-%d", i)
			entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: "user", Name: &name})
			entry.Ops = append(entry.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: "producer_byte_rate", Value: float64(1000 + round)})
			req.Entries = append(req.Entries, entry)
		}
		resp, err := client.SeedBrokers()[0].Request(ctx, req)
		if err != nil {
			t.Fatalf("alter quotas, round %d: %v", round, err)
		}
		for _, e := range resp.(*kmsg.AlterClientQuotasResponse).Entries {
			if e.ErrorCode != 0 {
				t.Fatalf("alter quotas, round %d: error %d", round, e.ErrorCode)
			}
		}
	}
}

func createTopic(ctx context.Context, t *testing.T, controller, name string) {
	t.Helper()
	cluster.TopicSpec{Name: name, Partitions: 3, Replicas: 1}.CreateAt(ctx, t, controller)
}

// waitForTopics waits until a broker's metadata includes the topics. The broker has fetched their records before the creation was acknowledged, and
// publishes them shortly afterward.
func waitForTopics(ctx context.Context, t *testing.T, broker string, names ...string) {
	t.Helper()
	for _, name := range names {
		cluster.Eventually(ctx, t, "the broker knows the topic "+name, func(ctx context.Context) error {
			partitions, err := cluster.PartitionsAt(ctx, broker, name)
			if err == nil && len(partitions) != 3 {
				err = fmt.Errorf("it has %d partitions", len(partitions))
			}
			return err
		})
	}
}

// metric returns the value of one controller metric.
func metric(t *testing.T, address, name string) int64 {
	t.Helper()
	_, text, err := cluster.Get(t.Context(), address, "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindStringSubmatch(text)
	if found == nil {
		t.Fatalf("metric %s not found in\n%s", name, text)
	}
	v, err := strconv.ParseFloat(found[1], 64)
	if err != nil {
		t.Fatal(err)
	}
	return int64(v)
}
