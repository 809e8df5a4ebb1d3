package metadata

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
)

// offlineRecords is the number of metadata records that are written while a broker is offline.
const offlineRecords = 50_000

// timeout limits each wait for a condition.
const timeout = 2 * time.Minute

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
		deadline := time.Now().Add(timeout)
		for metric(t, metrics, "kafka_raft_log_start_offset") < offlineRecords/2 {
			if time.Now().After(deadline) {
				t.Fatalf("log start offset is still %d", metric(t, metrics, "kafka_raft_log_start_offset"))
			}
			time.Sleep(50 * time.Millisecond)
		}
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
			broker.Start(t)
			broker.WaitReady(ctx, t)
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
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1})
	broker := kvorum(ctx, t, q, map[string]string{"metadata.log.max.record.bytes.between.snapshots": "100000",
		"metadata.max.retention.bytes": "200000"})
	createTopic(ctx, t, q.Addresses[0], "before")
	writeRecords(ctx, t, q.Addresses[0], offlineRecords)
	for deadline := time.Now().Add(timeout); !hasFetched(t, snapshots(t, broker)); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("after %d records the broker's snapshots are %v", offlineRecords, snapshots(t, broker))
		}
	}
	broker.Kill()
	broker.Start(t)
	broker.WaitReady(ctx, t)
	createTopic(ctx, t, q.Addresses[0], "after")
	waitForTopics(ctx, t, broker.address, "before", "after")
	broker.Stop(t)
}

// TestBrokerWithoutItsMetadata deletes the metadata log of a kvorum broker and keeps its partition logs. The broker must fetch the metadata again and
// serve its existing records.
func TestBrokerWithoutItsMetadata(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1})
	broker := kvorum(ctx, t, q, nil)
	createTopic(ctx, t, q.Addresses[0], "before")
	waitForTopics(ctx, t, broker.address, "before")
	c := client(t, broker.address)
	const records = 20
	for i := range records {
		if err := c.ProduceSync(ctx, &kgo.Record{Topic: "before", Value: fmt.Append(nil, i)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	broker.Stop(t)
	if err := os.RemoveAll(metadataDir(broker)); err != nil {
		t.Fatal(err)
	}
	broker.Start(t)
	broker.WaitReady(ctx, t)
	createTopic(ctx, t, q.Addresses[0], "after")
	waitForTopics(ctx, t, broker.address, "before", "after")
	reader, err := kgo.NewClient(kgo.SeedBrokers(broker.address), kgo.ConsumeTopics("before"))
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	for read := 0; read < records; {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("after %d records: %v", read, err)
		}
		read += fetches.NumRecords()
	}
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
	client := client(t, controller)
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
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = 10_000
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, 3, 1
	req.Topics = append(req.Topics, topic)
	client := client(t, controller)
	for deadline := time.Now().Add(timeout); ; time.Sleep(50 * time.Millisecond) {
		resp, err := client.SeedBrokers()[0].Request(ctx, req)
		if err == nil {
			err = kerr.ErrorForCode(resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
		}
		if err == nil || errors.Is(err, kerr.TopicAlreadyExists) {
			return
		}
		if time.Now().After(deadline) { // a broker that was paused needs time to come back
			t.Fatalf("create topic %s: %v", name, err)
		}
	}
}

// waitForTopics waits until a broker's metadata includes the topics. The broker has fetched their records before the creation was acknowledged, and
// publishes them shortly afterward.
func waitForTopics(ctx context.Context, t *testing.T, broker string, names ...string) {
	t.Helper()
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		topic := kmsg.NewMetadataRequestTopic()
		topic.Topic = &name
		req.Topics = append(req.Topics, topic)
	}
	client := client(t, broker)
	for deadline := time.Now().Add(timeout); ; time.Sleep(50 * time.Millisecond) {
		resp, err := client.SeedBrokers()[0].Request(ctx, req)
		if err == nil {
			for _, topic := range resp.(*kmsg.MetadataResponse).Topics {
				if topic.ErrorCode != 0 || len(topic.Partitions) != 3 {
					err = fmt.Errorf("topic %s: error %d and %d partitions", *topic.Topic, topic.ErrorCode, len(topic.Partitions))
				}
			}
		}
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("metadata after the broker caught up: %v", err)
		}
	}
}

func client(t *testing.T, address string) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// metric returns the value of one controller metric.
func metric(t *testing.T, address, name string) int64 {
	t.Helper()
	resp, err := http.Get("http://" + address + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindSubmatch(text)
	if found == nil {
		t.Fatalf("metric %s not found in\n%s", name, text)
	}
	v, err := strconv.ParseFloat(string(found[1]), 64)
	if err != nil {
		t.Fatal(err)
	}
	return int64(v)
}
