//go:build processes

package balancer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/history"
)

// fillRecordBytes is the size of the records that give a partition its initial size.
const fillRecordBytes = 32 << 10

// workload produces to all partitions of one topic in turn, with acks=all, and records what was acknowledged. A record's value identifies it, and its
// key provides the size.
type workload struct {
	b          *testbed
	topic      string
	partitions int32
	producer   *kgo.Client
	history    *history.History
	sent       int // owned by the goroutine that produces
	// stop ends the producer and the consumers that run started.
	stop func()

	mu      sync.Mutex
	samples []sample
	failure error
}

// sample is the latency of one record.
type sample struct {
	sent    time.Time
	latency time.Duration
}

// newWorkload returns an idle workload for an existing topic.
func (b *testbed) newWorkload(topic string, partitions int32) *workload {
	return &workload{b: b, topic: topic, partitions: partitions, history: history.New(), producer: b.NewClient(
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0), kgo.UnknownTopicRetries(-1))}
}

// createWorkload creates a topic whose partitions each hold about partitionBytes.
func (b *testbed) createWorkload(topic string, partitions int32, partitionBytes int) *workload {
	b.t.Helper()
	b.kvorum("topic create %s --partitions %d --replicas %d", topic, partitions, replicationFactor)
	w, key := b.newWorkload(topic, partitions), make([]byte, fillRecordBytes)
	for range int(partitions) * partitionBytes / fillRecordBytes {
		w.produce(key)
	}
	w.flush()
	return w
}

func (w *workload) produce(key []byte) {
	value, sent := fmt.Sprint("record-", w.sent), time.Now()
	record := &kgo.Record{Topic: w.topic, Partition: int32(w.sent) % w.partitions, Key: key, Value: []byte(value)}
	w.sent++
	w.history.Sent(value)
	w.producer.Produce(w.b.t.Context(), record, func(r *kgo.Record, err error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if err != nil {
			w.failure = fmt.Errorf("produce %s to %s-%d: %w", value, w.topic, r.Partition, err)
			return
		}
		w.samples = append(w.samples, sample{sent, time.Since(sent)})
		w.history.Acked(value, history.Position{Partition: r.Partition, Offset: r.Offset})
	})
}

// flush waits for the outcome of every record. The producer retries without limit, so none may fail.
func (w *workload) flush() {
	w.b.t.Helper()
	ctx, cancel := context.WithTimeout(w.b.t.Context(), waitTimeout)
	defer cancel()
	err := w.producer.Flush(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.b.NoError(errors.Join(err, w.failure))
}

// run produces records at a fixed rate, whatever their latency, and starts consumers that each read all new records.
func (w *workload) run(recordsPerSecond, recordBytes, consumers int) {
	ctx, cancel := context.WithCancel(w.b.t.Context())
	var running sync.WaitGroup
	w.stop = func() {
		cancel()
		running.Wait()
	}
	for range consumers {
		consumer := w.b.NewClient(kgo.ConsumeTopics(w.topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
		running.Go(func() {
			for ctx.Err() == nil {
				consumer.PollFetches(ctx)
			}
		})
	}
	running.Go(func() {
		key, gap := make([]byte, recordBytes), time.Second/time.Duration(recordsPerSecond)
		for due := time.Now(); ctx.Err() == nil; due = due.Add(gap) {
			time.Sleep(time.Until(due))
			w.produce(key)
		}
	})
	w.b.t.Cleanup(w.stop)
}

// verify stops the workload and reads the whole topic. It must hold every record once, in order, and at the acknowledged offset.
func (w *workload) verify() {
	w.b.t.Helper()
	w.stop()
	w.flush()
	var ends kadm.ListedOffsets
	w.b.await("the end offsets of "+w.topic, func(ctx context.Context) (err error) {
		ends, err = w.b.admin.ListEndOffsets(ctx, w.topic)
		return errors.Join(err, ends.Error())
	})
	ctx, cancel := context.WithTimeout(w.b.t.Context(), waitTimeout)
	defer cancel()
	stored, err := cluster.ReadRecords(ctx, w.b.NewClient(kgo.ConsumeTopics(w.topic), kgo.FetchMaxWait(100*time.Millisecond)), ends[w.topic])
	if err != nil {
		w.b.t.Fatal(err)
	}
	if violations := w.history.CheckRecords(stored); len(violations) > 0 || len(stored) != w.sent {
		w.b.t.Errorf("%s has %d of %d records and %d violations: %q", w.topic, len(stored), w.sent, len(violations), violations[:min(len(violations), 5)])
	}
}
