//go:build processes

package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// rates holds the results of one side's rounds: the throughput in bytes per second and the CPU time in seconds per gigabyte.
type rates struct {
	produce, consume       []float64
	produceCPU, consumeCPU []float64
}

// target is a node or cluster under test, with the replication factor of its topics.
type target struct {
	bootstrap string
	replicas  int16
	processes []running
}

func (l target) cpuSeconds(t *testing.T) float64 { return cpuSeconds(t, l.processes...) }

// transfer creates a topic, produces and consumes total bytes, appends the results to r, and deletes the topic.
func (l target) transfer(t *testing.T, r *rates, topic string, size, total int) {
	t.Helper()
	l.transferBy(t, r, topic, size, total, l.bootstrap)
}

// transferBy is like transfer, but produces and consumes through the listener at address with the given client options.
func (l target) transferBy(t *testing.T, r *rates, topic string, size, total int, address string, options ...kgo.Opt) {
	t.Helper()
	createOn(t, l.bootstrap, topic, 6, l.replicas)
	writeEach(t, l.bootstrap, topic, 6) // keeps the creation of the logs and the client's retries out of the measurement
	syncDisks()
	gigabytes := float64(total) / 1e9
	cpu, started := l.cpuSeconds(t), time.Now()
	produceBytes(t, address, topic, size, total, options...)
	r.produce = append(r.produce, float64(total)/time.Since(started).Seconds())
	r.produceCPU = append(r.produceCPU, (l.cpuSeconds(t)-cpu)/gigabytes)
	cpu, started = l.cpuSeconds(t), time.Now()
	consumeBytes(t, address, topic, total/size, options...)
	r.consume = append(r.consume, float64(total)/time.Since(started).Seconds())
	r.consumeCPU = append(r.consumeCPU, (l.cpuSeconds(t)-cpu)/gigabytes)
	removeAndWait(t, l.bootstrap, topic)
}

// noteRate records the median throughput of the rounds, with the minimum and the maximum. Small records are reported in millions per second.
func noteRate(t *testing.T, s side, name string, size int, all []float64) {
	t.Helper()
	lowest, median, highest := spread(all)
	text := fmt.Sprintf("%.0f MB/s (%.0f-%.0f)", median/1e6, lowest/1e6, highest/1e6)
	if size < 1024 {
		per := float64(size) * 1e6
		text = fmt.Sprintf("%.2f M/s (%.2f-%.2f)", median/per, lowest/per, highest/per)
	}
	note(t, s, name, median, text)
}

func noteCPU(t *testing.T, s side, name string, all []float64) {
	t.Helper()
	lowest, median, highest := spread(all)
	note(t, s, name, median, fmt.Sprintf("%.2f s/GB (%.2f-%.2f)", median, lowest, highest))
}

func spread(all []float64) (lowest, median, highest float64) {
	all = slices.Sorted(slices.Values(all))
	return all[0], all[len(all)/2], all[len(all)-1]
}

func removeOn(t *testing.T, bootstrap, topic string) {
	t.Helper()
	admin := adminOf(t, bootstrap)
	defer admin.Close()
	if _, err := admin.DeleteTopic(t.Context(), topic); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
		t.Fatal(err)
	}
}

// removeAndWait deletes a topic and waits for the brokers to delete its files, so that the deletion does not slow down the next round.
func removeAndWait(t *testing.T, bootstrap, topic string) {
	t.Helper()
	removeOn(t, bootstrap, topic)
	if full {
		time.Sleep(1500 * time.Millisecond) // longer than log.segment.delete.delay.ms in nodeProperties
	}
}

// produceBytes produces total bytes in records of the given size. The options in more override the defaults.
func produceBytes(t *testing.T, bootstrap, topic string, size, total int, more ...kgo.Opt) {
	t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(bootstrap), kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(1_000_000), kgo.MaxBufferedRecords(200_000),
		kgo.RecordPartitioner(kgo.UniformBytesPartitioner(1_000_000, false, false, nil))}, more...)...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	value := randomBytes(size)
	var first error
	var once sync.Once
	for range total / size {
		client.Produce(t.Context(), &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				once.Do(func() { first = err })
			}
		})
	}
	if err := client.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	if first != nil {
		t.Fatal(first)
	}
}

func consumeBytes(t *testing.T, bootstrap, topic string, records int, more ...kgo.Opt) {
	t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(bootstrap), kgo.ConsumeTopics(topic), kgo.FetchMaxBytes(50 << 20),
		kgo.FetchMaxPartitionBytes(10 << 20)}, more...)...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	for records > 0 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("consume: %d records are missing: %v", records, err)
		}
		records -= fetches.NumRecords()
	}
}

// steady produces 1 KiB records at a fixed rate and returns the latency of each acknowledgement.
func steady(t *testing.T, bootstrap, topic string, rate int, length time.Duration, options ...kgo.Opt) []time.Duration {
	t.Helper()
	return steadyWhile(t, bootstrap, topic, rate, func(elapsed time.Duration) bool { return elapsed < length }, options...)
}

// steadyWhile is like steady, but continues as long as more returns true.
func steadyWhile(t *testing.T, bootstrap, topic string, rate int, more func(elapsed time.Duration) bool, options ...kgo.Opt) []time.Duration {
	t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(bootstrap), kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression())}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	value := randomBytes(1024)
	var mu sync.Mutex
	var took []time.Duration
	started, sent := time.Now(), 0
	for elapsed := time.Duration(0); more(elapsed); elapsed = time.Since(started) {
		for due := int(elapsed.Seconds() * float64(rate)); sent < due; sent++ {
			at := time.Now()
			client.Produce(t.Context(), &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
				mu.Lock()
				defer mu.Unlock()
				if err != nil {
					t.Errorf("produce: %v", err)
				}
				took = append(took, time.Since(at))
			})
		}
		time.Sleep(200 * time.Microsecond)
	}
	if err := client.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	return slices.Clone(took[len(took)/5:]) // discard the first fifth, in which the client connects
}
