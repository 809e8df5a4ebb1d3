package bench

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// sharedPartitions are read by sharingConsumers, which are one group.
const (
	sharedPartitions = 8
	sharingConsumers = 8
)

// TestNodeShares measures how fast a share group of eight consumers gets and accepts what is in a topic, on a node of each make:
// both run and take turns, the short form on kvorum's alone.
func TestNodeShares(t *testing.T) {
	properties := map[string]string{
		"group.coordinator.rebalance.protocols":            "classic,consumer,streams,share",
		"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
	}
	both := []contender{{side: kvorum, node: cluster.FormatSingleKvorum(t.Context(), t, properties)}}
	if full {
		kit := requireApache(t)
		node := cluster.FormatSingleApache(t.Context(), t, kit, kit.StartDriver(t), properties)
		node.Server.(*peer.Node).JVM = serverJVM
		both = append(both, contender{side: apache, node: node})
	}
	for _, c := range both {
		c.node.StartReady(t.Context(), t)
	}
	for _, size := range []int{100, 1024} {
		rates, cpu := map[side][]float64{}, map[side][]float64{}
		for round := range sizes.turns + 1 {
			for _, c := range both {
				rate, seconds := c.share(t, fmt.Sprintf("shared-%d-%d", size, round), size, sizes.sharedRecords)
				if round > 0 { // else it warms up
					rates[c.side], cpu[c.side] = append(rates[c.side], rate), append(cpu[c.side], seconds*1e6/float64(sizes.sharedRecords))
				}
			}
			slices.Reverse(both)
		}
		for s := range rates {
			least, median, most := spread(rates[s])
			note(t, s, fmt.Sprintf("a share group of %d, %d B", sharingConsumers, size), "2 times Apache's", median,
				fmt.Sprintf("%.0f/s (%.0f-%.0f)", median, least, most))
			_, median, _ = spread(cpu[s])
			note(t, s, fmt.Sprintf("processor time for a million shared records, %d B", size), "", median, fmt.Sprintf("%.1f s", median))
		}
	}
}

// share fills a topic, and has a new group read it. It returns the records of a second, and the processor time of the node.
func (c contender) share(t *testing.T, topic string, size, records int) (rate, cpu float64) {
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
	beginEarliest(ctx, t, writer, topic)
	return c.accept(ctx, t, topic, records)
}

// accept has the group of a topic's name read it.
func (c contender) accept(ctx context.Context, t *testing.T, topic string, records int) (rate, cpu float64) {
	t.Helper()
	ctx, done := context.WithCancel(ctx)
	defer done()
	var began, accepted atomic.Int64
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
				began.CompareAndSwap(0, time.Now().UnixNano())
				got := int64(f.NumRecords())
				if now := accepted.Add(got); now >= int64(records) && now-got < int64(records) {
					rate = float64(records) / time.Since(time.Unix(0, began.Load())).Seconds()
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
		t.Fatalf("%d of %d records were read", accepted.Load(), records)
	}
	return rate, cpuSeconds(t, c.node) - before
}

// beginEarliest has a share group begin with the first record.
func beginEarliest(ctx context.Context, t *testing.T, client *kgo.Client, group string) {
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
