//go:build processes

package mirrordemo

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

const (
	topic, group = "orders", "billing"
	partitions   = 3
	// The producer sends batchRecords records every batchInterval, which is 600 records per second.
	batchRecords, batchInterval = 30, 50 * time.Millisecond
)

// offsets maps a partition to an offset.
type offsets map[int32]int64

// ledger records what the applications have done on both clusters.
type ledger struct {
	mu           sync.Mutex
	acknowledged int
	received     int
	values       map[string]bool // the distinct values that were received
	// first and next are the first offset and the next offset of the latest consumer.
	first, next offsets
}

// totals is a copy of a ledger's figures.
type totals struct {
	acknowledged, received, distinct int
	first, next                      offsets
}

func (l *ledger) totals() totals {
	l.mu.Lock()
	defer l.mu.Unlock()
	return totals{l.acknowledged, l.received, len(l.values), maps.Clone(l.first), maps.Clone(l.next)}
}

func connect(t *testing.T, bootstrap string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	return cluster.NewClient(t, append(opts, kgo.SeedBrokers(bootstrap), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
}

// repeat calls step until it fails or stop is called. step receives a context that stop cancels, and stop waits for the current step.
func repeat(t *testing.T, step func(stopping context.Context) error) (stop func()) {
	stopping, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for stopping.Err() == nil {
			if err := step(stopping); err != nil {
				t.Error(err)
				return
			}
		}
	})
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return stop
}

// produce writes n records with unique values, spread over all partitions. It must not be called concurrently.
func (l *ledger) produce(ctx context.Context, client *kgo.Client, n int) error {
	records, first := make([]*kgo.Record, n), l.totals().acknowledged
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Partition: int32(i % partitions), Value: fmt.Appendf(nil, "order %d", first+i)}
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("produce: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.acknowledged += n
	return nil
}

// startProducer produces continuously. When stop returns, every record that was sent is acknowledged.
func (l *ledger) startProducer(ctx context.Context, t *testing.T, bootstrap string) (stop func()) {
	client := connect(t, bootstrap)
	return repeat(t, func(context.Context) error {
		time.Sleep(batchInterval)
		return l.produce(ctx, client, batchRecords)
	})
}

// startConsumer starts a member of the group. When stop returns, the member has committed what it has received, and has left the group.
func (l *ledger) startConsumer(ctx context.Context, t *testing.T, bootstrap string) (stop func()) {
	l.mu.Lock()
	l.first, l.next = offsets{}, offsets{}
	l.mu.Unlock()
	client := connect(t, bootstrap, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())
	stopPolling := repeat(t, func(stopping context.Context) error {
		fetches := client.PollFetches(stopping)
		if err := fetches.Err(); err != nil && !errors.Is(err, context.Canceled) {
			return fmt.Errorf("consume: %w", err)
		}
		fetches.EachRecord(l.receive)
		return client.CommitUncommittedOffsets(ctx)
	})
	return func() { stopPolling(); client.Close() }
}

func (l *ledger) receive(r *kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, ok := l.first[r.Partition]; !ok {
		l.first[r.Partition] = r.Offset
	}
	l.received++
	l.next[r.Partition], l.values[string(r.Value)] = r.Offset+1, true
}
