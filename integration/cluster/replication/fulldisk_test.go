//go:build processes

package replication

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// smallDisk moves a formatted broker to its own file system of the given size in MiB. It skips the test if mounting is not permitted.
func smallDisk(t *testing.T, b *cluster.Node, mib int) {
	t.Helper()
	formatted := b.DataDir() + "-formatted"
	if err := os.Rename(b.DataDir(), formatted); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(b.DataDir(), 0o755); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", fmt.Sprintf("size=%dm", mib), "kvorum-test",
		b.DataDir()).CombinedOutput(); err != nil {
		testtier.Needs(t, "root, to mount a tmpfs", fmt.Errorf("%w: %s", err, out))
	}
	t.Cleanup(func() {
		if out, err := exec.Command("umount", "-l", b.DataDir()).CombinedOutput(); err != nil {
			t.Errorf("umount %s: %v %s", b.DataDir(), err, out)
		}
	})
	if out, err := exec.Command("cp", "-a", formatted+"/.", b.DataDir()).CombinedOutput(); err != nil {
		t.Fatalf("copy the formatted directory: %v %s", err, out)
	}
}

// fillUp writes a file until the disk is full. The returned function removes the file.
func fillUp(t *testing.T, b *cluster.Node) (free func()) {
	t.Helper()
	path := filepath.Join(b.DataDir(), "filler")
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	block := make([]byte, 64<<10)
	for err == nil {
		if _, err = f.Write(block); err != nil && len(block) > 1 {
			block, err = block[:len(block)/2], nil
			continue
		}
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("fill the disk: %v", err)
	}
	return func() {
		if err := errors.Join(f.Close(), os.Remove(path)); err != nil {
			t.Fatal(err)
		}
	}
}

// awaitHealth waits until `kvorum cluster health` exits with status code and the node's /ready returns status ready. The health output, /ready and
// the metrics must all agree on whether the node's disk is full.
func awaitHealth(ctx context.Context, t *testing.T, n *cluster.Node, at string, code, ready int) {
	t.Helper()
	cluster.Eventually(ctx, t, fmt.Sprintf("cluster health %d and /ready %d", code, ready), func(ctx context.Context) error {
		cmd := exec.CommandContext(ctx, n.Binary, "cluster", "health", "--brokers", n.Client)
		out, _ := cmd.CombinedOutput() // The exit status is checked below.
		named := strings.Contains(string(out), fmt.Sprintf("broker %d is low on disk space", n.ID)) && strings.Contains(string(out), n.DataDir())
		if cmd.ProcessState.ExitCode() != code || named != (code != 0) {
			return fmt.Errorf("cluster health: %d\n%s", cmd.ProcessState.ExitCode(), out)
		}
		status, body, err := cluster.Get(ctx, at, "/ready")
		if err == nil && (status != ready || strings.Contains(body, "the disk of "+n.DataDir()+" is ") != (ready != 200)) {
			err = fmt.Errorf("/ready: %d %s", status, body)
		}
		if err != nil {
			return err
		}
		_, body, err = cluster.Get(ctx, at, "/metrics")
		if enough := strings.Contains(body, fmt.Sprintf("kvorum_disk_state{directory=%q} 0\n", n.DataDir())); err == nil &&
			enough != (ready == 200) {
			err = fmt.Errorf("kvorum_disk_state reports enough disk space: %t", enough)
		}
		return err
	})
}

// expectStorageError produces to a partition whose leader has a full disk, and returns how long the rejection took.
func expectStorageError(ctx context.Context, t *testing.T, seeds []string, topic string, partition int32) time.Duration {
	t.Helper()
	c := newClient(t, kgo.SeedBrokers(seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite(),
		kgo.RecordRetries(0), kgo.RequestTimeoutOverhead(20*time.Second))
	start := time.Now()
	err := c.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: partition, Value: []byte("refused")}).FirstErr()
	if !errors.Is(err, kerr.KafkaStorageError) {
		t.Errorf("produce to a leader with a full disk: got %v, want KAFKA_STORAGE_ERROR", err)
	}
	return time.Since(start)
}

// TestFullDisk fills a broker's only disk under load. The broker must keep running, report the full disk and reject writes immediately. It must leave
// the ISR of the partitions that other brokers lead, which stay available. Once disk space is freed, it must recover with nothing acknowledged lost.
func TestFullDisk(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	// The long session prevents leader changes, so that requests reach the broker with the full disk.
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, Properties: map[string]string{"broker.session.timeout.ms": longSession}})
	brokers := q.FormatKvorumBrokers(ctx, t, 3, map[string]string{"replica.lag.time.max.ms": "2000"})
	small := brokers[0]
	smallDisk(t, small, 64)
	at := small.EnableMetrics(t)
	q.RunKvorumBrokers(ctx, t, brokers)
	t.Cleanup(small.Kill) // Kill the broker before its disk is unmounted.
	seeds, dirs := cluster.Bootstrap(brokers), cluster.DataDirs(brokers...)
	admin := kadm.NewClient(newClient(t, kgo.SeedBrokers(seeds...)))
	const topic, partitions = "t", 6
	createReplicated(ctx, t, admin, topic, partitions)
	p := startProducer(t, seeds, topic, partitions)
	for range rounds(t, 1) {
		p.more(ctx, 300)
		free := fillUp(t, small)
		cluster.AwaitPartitions(ctx, t, admin, topic, "the broker leaves the ISR of the partitions that it follows", func(p kadm.PartitionDetail) bool {
			return p.Leader == small.ID || !slices.Contains(p.ISR, small.ID)
		})
		awaitHealth(ctx, t, small, at, 2, http.StatusServiceUnavailable)
		topics, err := admin.ListTopics(ctx, topic)
		if err != nil {
			t.Fatal(err)
		}
		for _, part := range topics[topic].Partitions.Sorted() {
			if part.Leader == small.ID {
				t.Logf("produce to partition %d was rejected after %v", part.Partition, expectStorageError(ctx, t, seeds, topic, part.Partition))
			}
		}
		commit(ctx, t, admin, topic)
		free()
		cluster.AwaitISR(ctx, t, admin, topic, 3)
		awaitHealth(ctx, t, small, at, 0, http.StatusOK)
		if !small.Running() {
			t.Fatal("the broker with the full disk has exited")
		}
		p.more(ctx, 300)
	}
	p.finish(ctx, seeds)
	t.Logf("%d bytes are identical on all replicas", cluster.SameBytes(ctx, t, dirs, topic, partitions))
}

// commit commits offsets for enough groups that every broker coordinates some.
func commit(ctx context.Context, t *testing.T, admin *kadm.Client, topic string) {
	t.Helper()
	for n := range 12 {
		group := fmt.Sprint("group-", n)
		cluster.Eventually(ctx, t, "offsets of "+group, func(ctx context.Context) error {
			var offsets kadm.Offsets
			offsets.AddOffset(topic, 0, int64(n), -1)
			return admin.CommitAllOffsets(ctx, group, offsets)
		})
	}
}

// TestFullCombinedNode lets producers fill the only disk of a combined node. Produce requests must be rejected before the disk is completely full, so
// that metadata changes still work and deleting a topic frees space for the other topics. A kill while the disk is full must lose nothing.
func TestFullCombinedNode(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	single := cluster.FormatSingleKvorum(ctx, t, map[string]string{"log.segment.bytes": "1048576"})
	node := single.Server.(*cluster.Node)
	smallDisk(t, node, 96)
	at := node.EnableMetrics(t)
	single.StartReady(ctx, t)
	t.Cleanup(node.Kill) // Kill the node before its disk is unmounted.
	seeds := []string{single.Bootstrap}
	admin := kadm.NewClient(newClient(t, kgo.SeedBrokers(seeds...)))
	for _, topic := range []string{"kept", "filler"} {
		cluster.CreateTopic(ctx, t, admin, 1, 1, nil, topic)
	}
	kept := startProducer(t, seeds, "kept", 1)
	kept.more(ctx, 100)
	filled := fillWithRecords(ctx, t, seeds, "filler")
	awaitHealth(ctx, t, node, at, 2, http.StatusServiceUnavailable)
	expectStorageError(ctx, t, seeds, "kept", 0)
	node.Kill()
	single.StartReady(ctx, t)
	awaitHealth(ctx, t, node, at, 2, http.StatusServiceUnavailable)
	if ends, err := admin.ListEndOffsets(ctx, "filler"); err != nil || ends["filler"][0].Offset < filled {
		t.Errorf("%d records were acknowledged, but the end offsets are %v: %v", filled, ends, err)
	}
	cluster.CreateTopic(ctx, t, admin, 1, 1, nil, "made") // The disk is still full.
	cluster.Eventually(ctx, t, "a topic is deleted while the disk is full", func(ctx context.Context) error {
		_, err := admin.DeleteTopic(ctx, "filler")
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			return nil
		}
		return err
	})
	kept.more(ctx, 100)
	awaitHealth(ctx, t, node, at, 0, http.StatusOK)
	kept.finish(ctx, seeds)
}

// fillWithRecords produces until the broker rejects a record, and returns the number of accepted records.
func fillWithRecords(ctx context.Context, t *testing.T, seeds []string, topic string) (taken int64) {
	t.Helper()
	c := newClient(t, kgo.SeedBrokers(seeds...), kgo.DisableIdempotentWrite(), kgo.RecordRetries(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RequestTimeoutOverhead(20*time.Second))
	value := make([]byte, 900_000)
	for ctx.Err() == nil {
		err := c.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: value}).FirstErr()
		if errors.Is(err, kerr.KafkaStorageError) {
			return taken
		}
		if err != nil {
			t.Fatalf("record %d: %v", taken, err)
		}
		taken++
	}
	t.Fatalf("%d records of %d bytes fit on the disk", taken, len(value))
	return 0
}
