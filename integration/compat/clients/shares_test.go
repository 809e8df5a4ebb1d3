//go:build processes

package clients

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// TestShareConsumers has franz-go and the Java client consume a topic in one share group, on three brokers, one of which is killed. No record may be
// lost. Each record must be accepted by one of the clients, or be in doubt because its broker died before responding.
func TestShareConsumers(t *testing.T) {
	const records = 4000
	kit := peer.Require(t, peer.V44)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	d := cluster.StartCombined(ctx, t, 3, map[string]string{
		"share.coordinator.state.topic.replication.factor": "3",
		"share.coordinator.state.topic.num.partitions":     "6", "share.coordinator.state.topic.min.isr": "2",
	})
	nodes, bootstrap := d.Nodes, d.Bootstrap()
	producer := cluster.NewClient(t, kgo.SeedBrokers(bootstrap...), kgo.DefaultProduceTopic("jobs"),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	defer producer.Close()
	if _, err := kadm.NewClient(producer).CreateTopic(ctx, 6, 3, nil, "jobs"); err != nil {
		t.Fatal(err)
	}
	if err := resetToEarliest(ctx, producer, "workers"); err != nil {
		t.Fatal(err)
	}

	var mu sync.Mutex
	accepted := map[string]int{}
	by := map[string]int{}
	done, both := make(chan struct{}), make(chan struct{})
	accept := func(client, value string) {
		mu.Lock()
		defer mu.Unlock()
		if by[client]++; by[client] == 1 && len(by) == 2 {
			close(both)
		}
		if !strings.HasPrefix(value, "job-") {
			return
		}
		if accepted[value]++; accepted[value] == 1 && len(accepted) == records {
			close(done)
		}
	}
	consumer, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...), kgo.ConsumeTopics("jobs"), kgo.ShareGroup("workers"),
		kgo.ShareMaxRecords(50))
	if err != nil {
		t.Fatal(err)
	}
	var reading sync.WaitGroup
	defer reading.Wait()
	defer consumer.Close()
	reading.Go(func() {
		for {
			f := consumer.PollFetches(ctx)
			if f.IsClientClosed() || ctx.Err() != nil {
				return
			}
			f.EachRecord(func(r *kgo.Record) {
				r.Ack(kgo.AckAccept)
				accept("franz-go", string(r.Value))
			})
		}
	})
	fromJava := func(value string) { accept("java", strings.TrimPrefix(value, "in doubt: ")) }
	kit.Follow(t, fromJava, "programs/Share.java", strings.Join(bootstrap, ","), "jobs", "workers")

	awaitBoth(ctx, producer, both)
	for i := range records {
		producer.Produce(ctx, kgo.StringRecord(fmt.Sprint("job-", i)), func(_ *kgo.Record, err error) {
			if err != nil {
				t.Errorf("produce: %v", err)
			}
		})
		if i == records/2 {
			nodes[2].Process().Kill()
		}
		time.Sleep(time.Millisecond) // keeps the consumers busy when the broker dies
	}
	nodes[2].Start(t)
	select {
	case <-done:
	case <-ctx.Done():
	}
	mu.Lock()
	defer mu.Unlock()
	if len(accepted) != records || by["franz-go"] == 0 || by["java"] == 0 {
		t.Errorf("%d of %d records were accepted: %v", len(accepted), records, by)
	}
}

// awaitBoth produces records until each client has accepted one, because a JVM is slow to start.
func awaitBoth(ctx context.Context, producer *kgo.Client, both <-chan struct{}) {
	for ctx.Err() == nil {
		producer.Produce(ctx, kgo.StringRecord("wake up"), nil)
		select {
		case <-both:
			return
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// resetToEarliest configures a share group to start at the earliest offset.
func resetToEarliest(ctx context.Context, client *kgo.Client, group string) error {
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeGroupConfig, group
	r.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: kmsg.StringPtr("earliest")}}
	a, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}}).RequestWith(ctx, client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(a.Resources[0].ErrorCode)
}
