package kvorumtest_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/kvorumtest"
)

// shareOptions returns the options for a three-broker cluster with share groups.
func shareOptions(topics ...kvorumtest.Topic) []kvorumtest.Option {
	return []kvorumtest.Option{
		kvorumtest.Topics(topics...),
		kvorumtest.Property("offsets.topic.replication.factor", "3"),
		kvorumtest.Property("share.coordinator.state.topic.num.partitions", "4"),
		kvorumtest.Property("share.coordinator.state.topic.replication.factor", "3"),
		kvorumtest.Property("share.coordinator.state.topic.min.isr", "1"),
	}
}

// configure sets configs of a group.
func configure(ctx context.Context, t *testing.T, client *kgo.Client, group string, configs map[string]string) {
	t.Helper()
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeGroupConfig, group
	for name, value := range configs {
		r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	a, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}}).RequestWith(ctx, client)
	if err == nil {
		err = kerr.ErrorForCode(a.Resources[0].ErrorCode)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestShareConsumers checks that three consumers receive all records of a topic during a rolling restart of brokers 2 and 3, even though one record
// fails on every consumer.
func TestShareConsumers(t *testing.T) {
	t.Parallel()
	const records, partitions = 3000, 6
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	cluster := kvorumtest.StartCluster(t, 3, shareOptions(kvorumtest.Topic{Name: "jobs", Partitions: partitions, Replicas: 3})...)
	producer, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap), kgo.DefaultProduceTopic("jobs"),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	configure(ctx, t, producer, "workers", map[string]string{
		"share.auto.offset.reset": "earliest", "share.delivery.count.limit": "3", "share.record.lock.duration.ms": "15000",
	})
	var mu sync.Mutex
	accepted := map[string]int{}
	done := make(chan struct{})
	work := func(r *kgo.Record) kgo.AckStatus {
		mu.Lock()
		defer mu.Unlock()
		switch string(r.Value) {
		case "7": // a poison record that no consumer can process
			return kgo.AckRelease
		case "8":
			return kgo.AckReject
		}
		if accepted[string(r.Value)]++; len(accepted) == records-2 && accepted[string(r.Value)] == 1 {
			close(done)
		}
		return kgo.AckAccept
	}
	for range 3 {
		c, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap), kgo.ConsumeTopics("jobs"), kgo.ShareGroup("workers"),
			kgo.ShareMaxRecords(50))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		go func() {
			for {
				f := c.PollFetches(ctx)
				if f.IsClientClosed() || ctx.Err() != nil {
					return
				}
				f.EachRecord(func(r *kgo.Record) { r.Ack(work(r)) })
			}
		}()
	}
	var sent sync.WaitGroup
	for i := range records {
		sent.Add(1)
		producer.Produce(ctx, &kgo.Record{Value: fmt.Append(nil, i)}, func(_ *kgo.Record, err error) {
			defer sent.Done()
			if err != nil {
				t.Errorf("produce: %v", err)
			}
		})
		if i%1000 == 500 {
			id := 1 + i/1000
			if id > 1 { // broker 1 is the only controller
				cluster.Stop(id)
				if err := cluster.Start(ctx, id); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	sent.Wait()
	select {
	case <-done:
	case <-ctx.Done():
		t.Fatalf("%d of %d records were accepted", len(accepted), records-2)
	}
}

// TestDeadLetters checks that rejected records and records that reach the delivery limit are written to the group's dead-letter topic, which is
// created automatically.
func TestDeadLetters(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	jobs := kvorumtest.Topic{Name: "jobs", Records: []*kgo.Record{
		{Key: []byte("k"), Value: []byte("rejected")}, {Value: []byte("fine")}, {Value: []byte("poison")},
	}}
	broker := kvorumtest.Start(t, kvorumtest.Topics(jobs), kvorumtest.Property("share.coordinator.state.topic.replication.factor", "1"),
		kvorumtest.Property("share.coordinator.state.topic.min.isr", "1"),
		kvorumtest.Property("errors.deadletterqueue.auto.create.topics.enable", "true"))
	reader, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.ConsumeTopics("dlq.jobs"), kgo.UnknownTopicRetries(-1),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.MetadataMaxAge(time.Second))
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	configure(ctx, t, reader, "workers", map[string]string{
		"share.auto.offset.reset": "earliest", "share.delivery.count.limit": "2", "errors.deadletterqueue.topic.name": "dlq.jobs",
		"errors.deadletterqueue.copy.record.enable": "true",
	})
	worker, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.ConsumeTopics("jobs"), kgo.ShareGroup("workers"))
	if err != nil {
		t.Fatal(err)
	}
	defer worker.Close()
	verdicts := map[string]kgo.AckStatus{"rejected": kgo.AckReject, "fine": kgo.AckAccept, "poison": kgo.AckRelease}
	go func() {
		for ctx.Err() == nil {
			f := worker.PollFetches(ctx)
			if f.IsClientClosed() {
				return
			}
			f.EachRecord(func(r *kgo.Record) { r.Ack(verdicts[string(r.Value)]) })
		}
	}()
	got := map[string]string{}
	for len(got) < 2 {
		f := reader.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("timed out waiting for 2 dead letters, got %v", got)
		}
		f.EachRecord(func(r *kgo.Record) {
			headers := ""
			for _, h := range r.Headers {
				headers += string(h.Value) + "|"
			}
			got[string(r.Key)+":"+string(r.Value)] = headers
		})
	}
	want := map[string]string{
		"k:rejected": "jobs|0|0|workers|1|Offset rejected by client.|", ":poison": "jobs|0|2|workers|2|Offset delivery count exceeded the threshold.|",
	}
	if !maps.Equal(got, want) {
		t.Errorf("got dead letters %q, want %q", got, want)
	}
}

// TestShareConsumerContinuesAfterARejectedAcknowledgment uses a forbidden renewal, which fails with the same error as an acknowledgment after a leader change.
func TestShareConsumerContinuesAfterARejectedAcknowledgment(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	broker := kvorumtest.Start(t, kvorumtest.Topics(kvorumtest.Topic{Name: "jobs"}))
	connect := func(options ...kgo.Opt) *kgo.Client {
		client, err := kgo.NewClient(append(options, kgo.SeedBrokers(broker))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		return client
	}
	producer := connect(kgo.DefaultProduceTopic("jobs"))
	configure(ctx, t, producer, "workers", map[string]string{"share.auto.offset.reset": "earliest", "share.renew.acknowledge.enable": "false"})
	var rejected atomic.Bool
	consumer := connect(kgo.ConsumeTopics("jobs"), kgo.ShareGroup("workers"), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			for _, r := range results {
				rejected.CompareAndSwap(false, errors.Is(r.Err, kerr.InvalidRecordState))
			}
		}))
	for i := range 4 {
		if err := producer.ProduceSync(ctx, kgo.StringRecord("job")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		fetches := consumer.PollFetches(ctx)
		fetches.EachRecord(func(r *kgo.Record) { r.Ack(kgo.AckRenew) })
		if err := errors.Join(fetches.Err(), consumer.FlushAcks(ctx)); err != nil {
			t.Fatalf("record %d: %v", i, err)
		}
	}
	if !rejected.Load() {
		t.Error("no acknowledgment was rejected")
	}
}
