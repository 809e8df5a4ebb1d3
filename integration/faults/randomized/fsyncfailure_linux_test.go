//go:build processes

package randomized

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/storage/wal"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/history"
	"kvorum/integration/kit/peer"
	"kvorum/internal/vfs/powerloss"
	"kvorum/protocol/batch"
)

// TestFailedFsyncTakesDirectoryOffline fails one fsync of the write-ahead log in one of a broker's two log directories. Any later fsync would succeed, as
// on Linux. The broker must take the directory offline, acknowledge nothing more in it, and never repeat the fsync, not even in a clean shutdown. The
// other directory must keep working, and every acknowledged record must survive a power loss.
func TestFailedFsyncTakesDirectoryOffline(t *testing.T) {
	const count = 6
	ctx, top := t.Context(), t.TempDir()
	journal, healthy, failing := filepath.Join(top, "journal"), filepath.Join(top, "healthy"), filepath.Join(top, "failing")
	node := cluster.FormatSingleOf(ctx, t, cluster.PlantedBinary(t), map[string]string{"log.dirs": healthy + "," + failing})
	node.Server.(*cluster.Node).Wrap = []string{"env", "KVORUM_POWERLOSS=" + journal}
	node.StartReady(ctx, t)
	load := newNodeLoad(ctx, []string{node.Bootstrap})
	client := cluster.NewClient(t, load.options()...)
	defer client.Close()
	admin := kadm.NewClient(client)
	cluster.CreateTopic(ctx, t, admin, count, 1, nil, recordsTopic)
	w := &directWriter{address: node.Bootstrap, history: load.history}
	awaitWrites := func() {
		for partition := range int32(count) {
			if err := cluster.Until(ctx, recoveryTimeout, func(ctx context.Context) error { return w.write(ctx, partition) }); err != nil {
				t.Fatalf("write to partition %d: %v", partition, err)
			}
		}
	}
	awaitWrites()
	awaitWrites() // The first append to a log fsyncs its segment, and the second uses the write-ahead log.
	dirs, err := admin.DescribeBrokerLogDirs(ctx, 1, nil)
	if err != nil || len(dirs[failing].Topics[recordsTopic]) < 2 || len(dirs[healthy].Topics[recordsTopic]) == 0 {
		t.Fatalf("the partitions are not spread over both log directories: %v, %v", dirs, err)
	}

	if err := powerloss.FailSync(journal, filepath.Join(failing, wal.DirName)); err != nil {
		t.Fatal(err)
	}
	writeToAll := func() {
		for partition := range int32(count) {
			_, offline := dirs[failing].Topics[recordsTopic][partition]
			err := w.write(ctx, partition)
			if rejected := errors.Is(err, kerr.KafkaStorageError) || errors.Is(err, kerr.NotLeaderForPartition); offline && !rejected || !offline && err != nil {
				t.Fatalf("a write to partition %d (in the failed directory: %t) returned %v", partition, offline, err)
			}
		}
	}
	writeToAll()
	err = cluster.Until(ctx, recoveryTimeout, func(ctx context.Context) error {
		now, err := admin.DescribeBrokerLogDirs(ctx, 1, nil)
		if err == nil && !errors.Is(now[failing].Err, kerr.KafkaStorageError) {
			err = fmt.Errorf("%s is not offline: its error is %v", failing, now[failing].Err)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	writeToAll()
	node.Stop(t)
	if attempts, err := powerloss.SyncAttempts(journal); err != nil || len(attempts) != 1 {
		t.Errorf("the broker called fsync for %q (%v), want only the call that failed", attempts, err)
	}

	if _, err := powerloss.Lose(journal, rand.New(rand.NewPCG(uint64(number(t, "KVORUM_SEED", 1)), 9))); err != nil {
		t.Fatal(err)
	}
	node.StartReady(ctx, t)
	awaitWrites()
	for _, v := range load.history.CheckRecords(readRecords(ctx, t, node.Bootstrap)) {
		t.Error(v)
	}
}

// directWriter sends each record in its own Produce request, because a client would retry the errors that the test expects.
type directWriter struct {
	address string
	history *history.History
	sent    int
}

// write sends one record to a partition of recordsTopic, with acks=all.
func (w *directWriter) write(ctx context.Context, partition int32) error {
	value := fmt.Sprint("direct-", w.sent)
	w.sent++
	w.history.Sent(value)
	return peer.Request(ctx, w.address, func(ctx context.Context, b *kgo.Broker) error {
		metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, b)
		if err != nil || len(metadata.Topics) != 1 {
			return fmt.Errorf("look up the ID of %s: %v, %w", recordsTopic, metadata, err)
		}
		req := kmsg.NewPtrProduceRequest()
		req.Acks, req.TimeoutMillis = -1, int32(operationTimeout.Milliseconds())
		req.Topics = []kmsg.ProduceRequestTopic{{
			Topic: recordsTopic, TopicID: metadata.Topics[0].TopicID,
			Partitions: []kmsg.ProduceRequestTopicPartition{{
				Partition: partition, Records: batch.AppendData(nil, 0, 0, time.Now().UnixMilli(), [][]byte{[]byte(value)}),
			}},
		}}
		resp, err := req.RequestWith(ctx, b)
		if err != nil {
			return err
		}
		result := resp.Topics[0].Partitions[0]
		if result.ErrorCode == 0 {
			w.history.Acked(value, history.Position{Partition: partition, Offset: result.BaseOffset})
		}
		return kerr.ErrorForCode(result.ErrorCode)
	})
}
