//go:build processes

package bench

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
	"kvorum/listener"
)

const (
	overloadProducers  = 192
	overloadPartitions = 100
	overloadBuffer     = 24 << 20 // bytes that each producer keeps unacknowledged
	// overloadRSS is the limit for one broker. Requests hold up to half of the budget in frames, in buffers of up to twice that size. Idle buffers take up
	// to another budget, and the heap can double between collections.
	overloadRSS = 4 * listener.DefaultBudget
)

// TestOverload checks that the RSS of three brokers stays bounded while producers offer far more than the brokers can write.
func TestOverload(t *testing.T) {
	testtier.Soak(t)
	properties := propertiesOf(t, cluster.Binary(t))
	properties["log.retention.check.interval.ms"], properties["log.initial.task.delay.ms"] = "1000", "0"
	q := kvorum.format(t, cluster.Options{Size: 1})
	q.Controllers[0].Start(t)
	brokers := q.StartKvorumBrokers(t.Context(), t, 3, properties)
	for _, flush := range []bool{false, true} {
		t.Run(fmt.Sprint("flush=", flush), func(t *testing.T) {
			// Without retention, the load would fill the disk.
			topic, configs := name(), map[string]*string{"retention.bytes": new("4194304"), "segment.bytes": new("4194304")}
			if !flush {
				configs["flush.messages"] = new(string(flushNever))
			}
			createWith(t, brokers[0].Client, topic, overloadPartitions, 3, configs)
			defer removeOn(t, brokers[0].Client, topic)
			overload(t, brokers, topic)
		})
	}
}

// overload produces until as much has been acknowledged as the producers can buffer, and checks the RSS of the brokers throughout.
func overload(t *testing.T, brokers []*cluster.Node, topic string) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	var producers sync.WaitGroup
	defer producers.Wait()
	defer cancel()
	var acknowledged atomic.Int64
	for range overloadProducers {
		producers.Go(func() { flood(ctx, t, brokers[0].Client, topic, &acknowledged) })
	}
	var peak int64
	for acknowledged.Load() < overloadProducers*overloadBuffer && !t.Failed() {
		if ctx.Err() != nil {
			t.Fatalf("only %d MiB were acknowledged within the time limit", acknowledged.Load()>>20)
		}
		for _, b := range brokers {
			if !b.Running() {
				t.Fatalf("%s has exited: %v", b, b.Process().Err())
			}
			peak = max(peak, b.Process().ResidentBytes())
		}
		time.Sleep(50 * time.Millisecond)
	}
	t.Logf("peak RSS of a broker: %d MiB", peak>>20)
	if peak > overloadRSS {
		t.Errorf("a broker's RSS reached %d MiB, want at most %d MiB", peak>>20, overloadRSS>>20)
	}
}

// flood keeps a producer's buffer full until ctx is done, and adds the acknowledged bytes to a counter.
func flood(ctx context.Context, t *testing.T, bootstrap, topic string, acknowledged *atomic.Int64) {
	client, err := kgo.NewClient(kgo.SeedBrokers(bootstrap), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MaxBufferedBytes(overloadBuffer), kgo.ProduceRequestTimeout(time.Minute), roundRobin)
	if err != nil {
		t.Error(err)
		return
	}
	defer client.Close()
	value := randomBytes(16 << 10)
	for ctx.Err() == nil {
		client.Produce(ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
			if err == nil {
				acknowledged.Add(int64(len(value)))
			} else if ctx.Err() == nil {
				t.Errorf("produce: %v", err)
			}
		})
	}
}
