package bench

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/internal/testkit/testtier"
)

// TestNodeMemory saturates one node with a producer and a consumer for ten minutes and samples its RSS every two minutes.
func TestNodeMemory(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH")
	node := formatNodeWith(t, kvorum, map[string]string{"log.retention.check.interval.ms": "1000"})
	node.StartReady(t.Context(), t)
	keep := "268435456" // bytes per partition; without retention the load would fill the disk
	segment := "67108864"
	admin, err := kgo.NewClient(kgo.SeedBrokers(node.Bootstrap))
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	if _, err := kadm.NewClient(admin).CreateTopic(t.Context(), 6, 1, map[string]*string{"retention.bytes": &keep, "segment.bytes": &segment},
		"load"); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var work sync.WaitGroup
	defer work.Wait()
	defer cancel()
	work.Go(func() { saturate(ctx, t, node.Bootstrap, "load") })
	work.Go(func() { drain(ctx, t, node.Bootstrap, "load") })

	started := time.Now()
	read := func(at time.Duration) float64 {
		time.Sleep(time.Until(started.Add(at)))
		mib := float64(node.Process().ResidentBytes()) / (1 << 20)
		note(t, kvorum, fmt.Sprintf("RSS after %v under load", at.Round(time.Second/10)), mib, fmt.Sprintf("%.0f MiB", mib))
		return mib
	}
	early := read(sizes.load / 5)
	for i := 2; i < 5; i++ {
		read(sizes.load * time.Duration(i) / 5)
	}
	ratio := read(sizes.load) / early
	note(t, kvorum, "Ratio of the last sample to the first", 0, fmt.Sprintf("%.2f", ratio))
}

// saturate produces 1 KiB records as fast as the node accepts them.
func saturate(ctx context.Context, t *testing.T, bootstrap, topic string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(bootstrap), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(1_000_000))
	if err != nil {
		t.Error(err)
		return
	}
	defer client.Close()
	value := randomBytes(1024)
	for ctx.Err() == nil {
		client.Produce(ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
			if err != nil && ctx.Err() == nil {
				t.Errorf("produce: %v", err)
			}
		})
	}
}

// drain consumes the topic until ctx is done. It skips records that retention has already deleted.
func drain(ctx context.Context, t *testing.T, bootstrap, topic string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(bootstrap), kgo.ConsumeTopics(topic))
	if err != nil {
		t.Error(err)
		return
	}
	defer client.Close()
	for ctx.Err() == nil {
		client.PollFetches(ctx)
	}
}
