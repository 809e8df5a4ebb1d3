package bench

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"kvorum/internal/testkit/testtier"
)

// One share group of sharingConsumers members consumes a topic with sharedPartitions partitions.
const (
	sharedPartitions = 8
	sharingConsumers = 8
)

// TestNodeShares measures how fast a share group consumes and acknowledges the records of a topic on one node.
func TestNodeShares(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH")
	properties := map[string]string{
		"group.coordinator.rebalance.protocols":            "classic,consumer,streams,share",
		"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
		// With the default intervals, a round would mostly measure how long the members wait for their assignments.
		"group.share.heartbeat.interval.ms": "200", "group.share.min.heartbeat.interval.ms": "200", "group.share.assignment.interval.ms": "0",
	}
	both := startNodesWith(t, properties)
	w := nodeWarmup
	for _, size := range []int{100, 1024} {
		row := fmt.Sprintf("Share group of %d consumers, %d B records", sharingConsumers, size)
		rounds := compare(t, row, both, w, func(c testNode) (sample, float64) {
			topic := name()
			defer removeAndWait(t, c.node.Bootstrap, topic)
			rate, cpu := c.share(t, topic, size, sizes.sharedRecords)
			return sample{rate, cpu * 1e6 / float64(sizes.sharedRecords)}, 1e6 / rate
		})
		for _, c := range both {
			notePerSecond(t, c.side, row, column(rounds[c.side], sample.getRate))
			cpu := medianOf(column(rounds[c.side], sample.getCPU))
			note(t, c.side, fmt.Sprintf("CPU time per million records, %d B records", size), cpu, fmt.Sprintf("%.2f s", cpu))
		}
		w = nextWarmup
	}
}

// share fills a topic and consumes it with a new share group. It returns the records per second and the node's CPU time while consuming.
func (c testNode) share(t *testing.T, topic string, size, records int) (rate, cpu float64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	createOn(t, c.node.Bootstrap, topic, sharedPartitions, 1)
	writer, err := kgo.NewClient(kgo.SeedBrokers(c.node.Bootstrap), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerLinger(5*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	value := randomBytes(size)
	for range records {
		writer.Produce(ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	if err := writer.Flush(ctx); err != nil {
		t.Fatal(err)
	}
	resetToEarliest(ctx, t, writer, topic)
	syncDisks()
	return c.accept(ctx, t, topic, records)
}

// accept consumes and acknowledges the records of a topic with the share group of the same name.
func (c testNode) accept(ctx context.Context, t *testing.T, topic string, records int) (rate, cpu float64) {
	t.Helper()
	ctx, done := context.WithCancel(ctx)
	defer done()
	var started, accepted atomic.Int64
	before := cpuSeconds(t, c.node)
	var all errgroup.Group
	for range sharingConsumers {
		all.Go(func() error {
			client, err := kgo.NewClient(kgo.SeedBrokers(c.node.Bootstrap), kgo.ConsumeTopics(topic), kgo.ShareGroup(topic))
			if err != nil {
				return err
			}
			defer client.Close()
			for accepted.Load() < int64(records) {
				f := client.PollFetches(ctx)
				if err := context.Cause(ctx); err != nil {
					return nil
				}
				started.CompareAndSwap(0, time.Now().UnixNano())
				got := int64(f.NumRecords())
				if now := accepted.Add(got); now >= int64(records) && now-got < int64(records) {
					rate = float64(records) / time.Since(time.Unix(0, started.Load())).Seconds()
					done()
				}
			}
			return nil
		})
	}
	if err := all.Wait(); err != nil {
		t.Fatal(err)
	}
	if rate == 0 {
		t.Fatalf("consumed %d records, want %d", accepted.Load(), records)
	}
	return rate, cpuSeconds(t, c.node) - before
}

// resetToEarliest sets share.auto.offset.reset=earliest for a group.
func resetToEarliest(ctx context.Context, t *testing.T, client *kgo.Client, group string) {
	t.Helper()
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeGroupConfig, group
	r.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: kmsg.StringPtr("earliest")}}
	a, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}}).RequestWith(ctx, client)
	if err == nil {
		err = kerr.ErrorForCode(a.Resources[0].ErrorCode)
	}
	if err != nil {
		t.Fatal(err)
	}
}
