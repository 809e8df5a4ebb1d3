//go:build processes

package corruption

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
	"kvorum/protocol/batch"
)

func TestRepairTransfersOneBatch(t *testing.T) {
	t.Parallel()
	checkRepairTraffic(t, 40<<20, 8<<20)
}

// TestRepairInALargePartition needs 22 GB in the temporary directory.
func TestRepairInALargePartition(t *testing.T) {
	testtier.Soak(t)
	checkRepairTraffic(t, 10e9, 1<<30)
}

// checkRepairTraffic corrupts one batch on the leader of a partition with two replicas. Besides the broker's own metric, it checks the kernel's count of all
// bytes that the intact node has written to sockets and files.
func checkRepairTraffic(t *testing.T, partitionBytes, segmentBytes int64) {
	_, err := os.Stat("/proc/self/io")
	testtier.Needs(t, "/proc, for the I/O of a process", err)
	f := format(t, nil)
	damaged, intact := f.Nodes[0], f.Nodes[1]
	metrics := damaged.EnableMetrics(t)
	f.Start(f.ctx)
	cluster.TopicSpec{
		Name: "large", Assignment: [][]int32{{damaged.ID, intact.ID}}, Configs: map[string]*string{"segment.bytes": new(fmt.Sprint(segmentBytes))},
	}.CreateAt(f.ctx, t, damaged.Client)
	value := make([]byte, 100_000)
	rand.Read(value)
	producer := f.NewClient(kgo.DefaultProduceTopic("large"), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(200))
	results := kgo.AbortingFirstErrPromise(producer)
	for range partitionBytes / int64(len(value)) {
		producer.Produce(f.ctx, kgo.SliceRecord(value), results.Promise())
	}
	f.NoError(results.Err())

	segment, err := readVersion(kind{pattern: "*.log", pick: sealed}.find(filepath.Join(damaged.DataDir(), "large-0")))
	f.NoError(err)
	victim, _, err := batch.Next(segment.data)
	f.NoError(err)
	written := func() int64 {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", intact.Process().PID()))
		f.NoError(err)
		return f.number(string(text), "wchar:")
	}
	before, began := written(), time.Now()
	f.corrupt(storedBatch{View: victim, path: segment.path})
	reader := f.NewClient(kgo.FetchMaxWait(100*time.Millisecond),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"large": {0: kgo.NewOffset().At(int64(victim.BaseOffset()))}}))
	ctx, cancel := context.WithTimeout(f.ctx, cluster.WaitTimeout)
	defer cancel()
	cluster.Consume(ctx, t, reader, int(victim.Count()))
	var fetched int64
	f.WaitUntil("the repair is counted", func() bool {
		_, page, err := cluster.Get(ctx, metrics, "/metrics")
		f.NoError(err)
		fetched = f.number(page, "kvorum_log_repair_fetched_bytes_total")
		return f.number(page, "kvorum_log_repairs_total") == 1
	})
	sent := written() - before
	t.Logf("partition of %d bytes, batch of %d bytes: the repair fetched %d bytes in %v, and the intact node wrote %d bytes",
		partitionBytes, victim.Size(), fetched, time.Since(began).Round(time.Millisecond), sent)
	if fetched != int64(victim.Size()) || sent < fetched || sent > segmentBytes {
		t.Error("the repair must fetch exactly the batch, and transfer at most one segment in total")
	}
	if !segment.remains() {
		t.Error("the repaired segment differs from the original")
	}
}

// number returns the value of the line that starts with name.
func (f *fixture) number(text, name string) int64 {
	f.t.Helper()
	match := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindStringSubmatch(text)
	if match == nil {
		f.t.Fatalf("%s is missing", name)
	}
	value, err := strconv.ParseFloat(match[1], 64)
	f.NoError(err)
	return int64(value)
}
