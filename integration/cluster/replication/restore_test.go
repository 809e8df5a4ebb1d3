//go:build processes

package replication

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

const (
	restoredTopic, restoredPartitions = "orders", 10
	// restoredMiB is the amount of data written, unless KVORUM_RESTORED_MIB is set.
	restoredMiB = 10
)

// TestDeletedTopicIsRestored deletes a topic with three replicas and committed offsets, and creates another topic with the same name. It kills one
// broker, restarts every node, and restores the topic. All replicas must be in sync immediately, and the records and the group's offsets must be
// unchanged. Purging the topic must remove all of its data.
func TestDeletedTopicIsRestored(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1})
	brokers := q.StartKvorumBrokers(ctx, t, 3, map[string]string{
		"kvorum.topic.restore.window.ms": "3600000",
	})
	seeds, dirs := cluster.Bootstrap(brokers), cluster.DataDirs(brokers...)
	client := newClient(t, kgo.SeedBrokers(seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	admin := kadm.NewClient(client)
	kvorum := commandsFor(ctx, t, seeds[2])
	cluster.CreateTopic(ctx, t, admin, restoredPartitions, 3, nil, restoredTopic)
	cluster.AwaitISR(ctx, t, admin, restoredTopic, 3)
	fillRestored(ctx, t, client)
	before := contents(ctx, t, seeds)
	committed := kadm.Offsets{}
	for p := range int32(restoredPartitions) {
		committed.AddOffset(restoredTopic, p, int64(p+1), -1)
	}
	if err := admin.CommitAllOffsets(ctx, "readers", committed); err != nil {
		t.Fatal(err)
	}

	if _, err := admin.DeleteTopic(ctx, restoredTopic); err != nil {
		t.Fatal(err)
	}
	cluster.Eventually(ctx, t, "the broker to rename the deleted logs", func(context.Context) error {
		if aside, err := filepath.Glob(filepath.Join(dirs[0], restoredTopic+"-*-delete")); err != nil || len(aside) < restoredPartitions {
			return fmt.Errorf("%d of %d: %v", len(aside), restoredPartitions, err)
		}
		return nil
	})
	brokers[0].Kill()
	cluster.CreateTopic(ctx, t, admin, 1, 2, nil, restoredTopic)
	for _, b := range brokers[1:] {
		b.Stop(t)
	}
	controller := q.Controllers[0]
	controller.Stop(t)
	cluster.StartReady(ctx, t, controller)
	q.RunKvorumBrokers(ctx, t, brokers)

	start := time.Now()
	kvorum("topic restore " + restoredTopic + " --replace")
	t.Logf("restored after %v", time.Since(start).Round(time.Millisecond))
	cluster.AwaitISR(ctx, t, admin, restoredTopic, 3)
	t.Logf("all replicas are in sync after %v", time.Since(start).Round(time.Millisecond))
	if after := contents(ctx, t, seeds); after != before {
		t.Errorf("the content hash changed from %s to %s", before, after)
	}
	t.Logf("all records read after %v", time.Since(start).Round(time.Millisecond))
	t.Logf("%d bytes are identical on all replicas", cluster.SameBytes(ctx, t, dirs, restoredTopic, restoredPartitions))
	cluster.Eventually(ctx, t, "the group's offsets", func(ctx context.Context) error {
		found, err := admin.FetchOffsets(ctx, "readers")
		for p := range int32(restoredPartitions) {
			if o, _ := found.Lookup(restoredTopic, p); err == nil && o.At != int64(p+1) {
				err = fmt.Errorf("partition %d is at %d", p, o.At)
			}
		}
		return err
	})

	kvorum("topic delete --purge " + restoredTopic)
	cluster.Eventually(ctx, t, "the partition directories to be removed", func(context.Context) error {
		for _, dir := range dirs {
			if left, err := filepath.Glob(filepath.Join(dir, restoredTopic+"-[1-9]*")); err != nil || len(left) > 0 {
				return fmt.Errorf("remaining: %v: %v", left, err)
			}
		}
		return nil
	})
}

// TestRestoreResumesAReassignment deletes a topic while one of its partitions moves to a stopped broker.
func TestRestoreResumesAReassignment(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1})
	brokers := q.StartKvorumBrokers(ctx, t, 2, map[string]string{"kvorum.topic.restore.window.ms": "3600000"})
	seeds, target := cluster.Bootstrap(brokers)[:1], brokers[1]
	target.Stop(t)
	client := newClient(t, kgo.SeedBrokers(seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	admin, kvorum := kadm.NewClient(client), commandsFor(ctx, t, seeds[0])
	cluster.CreateTopic(ctx, t, admin, restoredPartitions, 1, nil, restoredTopic)
	fillRestored(ctx, t, client)
	before := contents(ctx, t, seeds)
	awaitReplicas := func(count int) {
		cluster.Eventually(ctx, t, fmt.Sprint(count, " replicas"), func(ctx context.Context) error {
			topics, err := admin.ListTopics(ctx, restoredTopic)
			if replicas := topics[restoredTopic].Partitions[0].Replicas; err == nil && (len(replicas) != count || replicas[0] != target.ID) {
				err = fmt.Errorf("the replicas are %v", replicas)
			}
			return err
		})
	}
	if _, err := admin.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{restoredTopic: {0: {target.ID}}}); err != nil {
		t.Fatal(err)
	}
	awaitReplicas(2)
	kvorum("topic delete " + restoredTopic)
	q.RunKvorumBrokers(ctx, t, brokers[1:])
	kvorum("topic restore " + restoredTopic)
	awaitReplicas(1)
	if after := contents(ctx, t, seeds); after != before {
		t.Errorf("the content hash changed from %s to %s", before, after)
	}
}

// commandsFor returns a function that runs a command against a broker, and fails the test if the command fails.
func commandsFor(ctx context.Context, t *testing.T, broker string) func(words string) {
	return func(words string) {
		t.Helper()
		if out, err := exec.CommandContext(ctx, cluster.Binary(t), append(strings.Fields(words), "-b", broker)...).CombinedOutput(); err != nil {
			t.Fatalf("kvorum %s: %v\n%s", words, err, out)
		}
	}
}

// fillRestored writes random records to all partitions.
func fillRestored(ctx context.Context, t *testing.T, client *kgo.Client) {
	t.Helper()
	size := cluster.EnvInt(t, "KVORUM_RESTORED_MIB", restoredMiB)
	random := rand.NewChaCha8([32]byte{7})
	for range size {
		records := make([]*kgo.Record, 0, 64)
		for i := range cap(records) {
			value := make([]byte, 16<<10)
			_, _ = random.Read(value) // Read never fails.
			records = append(records, &kgo.Record{Topic: restoredTopic, Partition: int32(i % restoredPartitions), Value: value})
		}
		cluster.Produce(ctx, t, client, records...)
	}
}

// contents returns a hash of all records of the topic and their offsets.
func contents(ctx context.Context, t *testing.T, seeds []string) string {
	t.Helper()
	reader := newClient(t, kgo.SeedBrokers(seeds...), kgo.ConsumeTopics(restoredTopic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer reader.Close()
	ends, err := kadm.NewClient(reader).ListEndOffsets(ctx, restoredTopic)
	if err != nil || ends.Error() != nil {
		t.Fatal(err, ends.Error())
	}
	sums := make([]hash.Hash, restoredPartitions)
	for p := range sums {
		sums[p] = sha256.New()
	}
	left := int64(0)
	ends.Each(func(o kadm.ListedOffset) { left += o.Offset })
	for left > 0 {
		fetched := reader.PollFetches(ctx)
		if err := fetched.Err(); err != nil {
			t.Fatal(err)
		}
		fetched.EachRecord(func(r *kgo.Record) {
			place := binary.BigEndian.AppendUint64(nil, uint64(r.Offset))
			_, _ = sums[r.Partition].Write(append(place, r.Value...)) // Write never fails.
			left--
		})
	}
	all := sha256.New()
	for _, sum := range sums {
		_, _ = all.Write(sum.Sum(nil))
	}
	return fmt.Sprintf("%x", all.Sum(nil)[:8])
}
