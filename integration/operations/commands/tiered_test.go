//go:build processes

package commands

import (
	"context"
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// TestTieredStorageCommands describes a tiered topic, verifies its bucket before and after damaging it, and deletes the topic.
func TestTieredStorageCommands(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	root := t.TempDir()
	node := cluster.FormatSingleKvorum(ctx, t, map[string]string{
		"kvorum.remote.storage.url": "file://" + root, "remote.log.manager.task.interval.ms": "100",
		"rlmm.config.remote.log.metadata.topic.num.partitions": "2",
	})
	node.StartReady(ctx, t)
	o := &operator{T: t, binary: cluster.Binary(t), brokers: node.Bootstrap}
	o.expect(0, "topic create orders --partitions 1 -c remote.storage.enable=true -c segment.bytes=1048576")
	client, err := kgo.NewClient(kgo.SeedBrokers(node.Bootstrap), kgo.DefaultProduceTopic("orders"))
	must(err)
	defer client.Close()
	value := make([]byte, 600<<10) // Each segment holds one record.
	for range 4 {
		rand.Read(value)
		must(client.ProduceSync(ctx, kgo.SliceRecord(value)).FirstErr())
	}
	o.await(0, "topic describe orders -o json", `"remote_end": 3`, `"upload_lag_bytes": 0`)
	o.expect(0, "topic describe orders", "LOCAL-START REMOTE-END LOCAL-SIZE REMOTE-SIZE UPLOAD-LAG\norders 0 0 3 ")
	o.expect(1, "topic delete __remote* --yes", "no topic matches")
	o.expect(1, "topic delete __remote_log_metadata", "would become unreadable")
	verify := "storage remote verify file://" + root
	o.expect(0, verify+" --checksums", "3 segments", "0 problems")

	// The broker would otherwise upload a segment again as soon as its audit finds the damage.
	o.expect(0, "topic alter-config orders --set remote.log.copy.disable=true")
	logs, err := filepath.Glob(filepath.Join(root, "orders-*", "0", "*.log"))
	if must(err); len(logs) != 3 {
		t.Fatalf("got log objects %v, want 3", logs)
	}
	data, err := os.ReadFile(logs[2])
	must(err)
	data[len(data)/2] ^= 1
	must(os.WriteFile(logs[2], data, 0o600))
	must(os.Truncate(logs[1], 10))
	must(os.Rename(logs[0], filepath.Join(filepath.Dir(logs[0]), strings.Repeat("0", 20)+"-MkU3OEVBNTcwNTJENDM2Qg.log")))
	o.expect(unhealthy, verify, "missing orders-0 offsets 0 to 0", "truncated orders-0 offsets 1 to 1", "orphan orders-0", "3 problems")
	o.expect(unhealthy, verify+" --checksums", "corrupt orders-0 offsets 2 to 2", "4 problems")

	o.expect(0, "topic delete orders")
	o.await(unhealthy, verify, "DELETED-TOPIC", " restorable")
	o.expect(1, "topic restore orders --as renamed", "cannot be renamed")
	o.expect(0, "topic purge orders")
	o.await(unhealthy, verify, "0 segments, 0 B: 1 problem")
}
