package bench

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/tiering"
	"kvorum/internal/testkit/testtier"
)

// TestTieredStorageDownloads measures the bytes that a broker with the default cache downloads for each byte that a steady consumer reads. One chunk of
// each partition exceeds the cache. The consumer reads the complete history, so no download remains unread at the end.
func TestTieredStorageDownloads(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH")
	const bytesPerSecond = 32e6
	count, partitionBytes := 4, 1<<20
	if full {
		count, partitionBytes = 100, 16<<20
	}
	c := startTiered(t, kvorum, tiering.NewDirectory(t), map[string]string{"kvorum.remote.copy.max.age.ms": "1000"})
	leader := c.brokers[0].(*cluster.Node)
	leader.Stop(t)
	metrics := leader.EnableMetrics(t)
	leader.Start(t)
	leader.WaitReady(t.Context(), t)

	var partitions []tiering.Partition
	for range count {
		p := c.Create(name(), nil, c.ids[0])
		// Each record is a batch of about 16 KiB, which is the Java producer's default size.
		produceBytes(t, c.clients[0], p.Topic, tiering.RecordBytes, partitionBytes, kgo.ProducerBatchMaxBytes(tiering.RecordBytes*3/2))
		c.SetConfigs(p.Topic, map[string]string{"remote.storage.enable": "true", "local.retention.bytes": "0"})
		partitions = append(partitions, p)
	}
	for _, p := range partitions {
		awaitLocalBytes(p, 0)
	}

	topics := column(partitions, func(p tiering.Partition) string { return p.Topic })
	consumeSteadily(t, c.clients[0], topics, count*partitionBytes, bytesPerSecond)
	_, page, err := cluster.Get(t.Context(), metrics, "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	ratio := numberAfter(t, page, "kvorum_remote_downloaded_bytes_total") / float64(count*partitionBytes)
	note(t, kvorum, fmt.Sprintf("Bytes downloaded per byte read, %d partitions at %.0f MB/s", count, bytesPerSecond/1e6), ratio, fmt.Sprintf("%.2f", ratio))
}

// consumeSteadily reads a number of bytes of record values at a fixed rate, with the client's default fetch sizes.
func consumeSteadily(t *testing.T, bootstrap string, topics []string, total int, bytesPerSecond float64) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(bootstrap), kgo.ConsumeTopics(topics...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	for started, read := time.Now(), 0; read < total; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("consume: %d bytes are missing: %v", total-read, err)
		}
		fetches.EachRecord(func(r *kgo.Record) { read += len(r.Value) })
		time.Sleep(time.Duration(float64(read)/bytesPerSecond*float64(time.Second)) - time.Since(started))
	}
}
