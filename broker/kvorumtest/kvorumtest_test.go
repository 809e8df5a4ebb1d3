package kvorumtest_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/kvorumtest"
	"kvorum/internal/testkit/testleak"
	"kvorum/internal/testkit/testparallel"
)

func TestMain(m *testing.M) {
	testparallel.Raise()
	testleak.Main(m)
}

// TestTwoNodesInOneProcess checks that two nodes in one process are independent, by producing and consuming a record on each.
func TestTwoNodesInOneProcess(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	for _, value := range []string{"one", "two"} {
		address := kvorumtest.Start(t, kvorumtest.Property("num.partitions", "2"))
		c, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.AllowAutoTopicCreation(),
			kgo.DefaultProduceTopic("words"), kgo.ConsumeTopics("words"))
		if err != nil {
			t.Fatal(err)
		}
		if err := c.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr(); err != nil {
			t.Fatal(err)
		}
		var got []*kgo.Record
		for len(got) == 0 && ctx.Err() == nil { // a poll may return a transient error for a new topic
			got = c.PollFetches(ctx).Records()
		}
		c.Close()
		if len(got) != 1 || string(got[0].Value) != value {
			t.Errorf("got %v, want %s", got, value)
		}
	}
}

// TestStartCluster checks that a topic can be replicated to three brokers and remains writable when one of them stops.
func TestStartCluster(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	cluster := kvorumtest.StartCluster(t, 3, kvorumtest.PropertyOf(2, "broker.rack", "b"))
	c, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap), kgo.DefaultProduceTopic("words"), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	admin := kadm.NewClient(c)
	if _, err := admin.CreateTopic(ctx, 1, 3, nil, "words"); err != nil {
		t.Fatal(err)
	}
	if err := c.ProduceSync(ctx, kgo.StringRecord("one")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	brokers, err := admin.ListBrokers(ctx)
	for err == nil && len(brokers) < 3 { // the queried broker may not have seen all registrations yet
		brokers, err = admin.ListBrokers(ctx)
	}
	if err != nil || len(brokers) != 3 || brokers[0].Rack != nil || brokers[1].Rack == nil || *brokers[1].Rack != "b" {
		t.Errorf("brokers %+v: %v", brokers, err)
	}
	cluster.Stop(3)
	if err := c.ProduceSync(ctx, kgo.StringRecord("two")).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// BenchmarkStart measures the time until a new node is serving. It excludes the shutdown.
func BenchmarkStart(b *testing.B) {
	for b.Loop() {
		t := &iteration{B: b}
		kvorumtest.Start(t)
		b.StopTimer()
		t.end()
		b.StartTimer()
	}
}

// iteration is one benchmark iteration with its own cleanup functions.
type iteration struct {
	*testing.B
	cleanups []func()
}

func (t *iteration) Cleanup(f func()) { t.cleanups = append(t.cleanups, f) }

func (t *iteration) end() {
	for _, f := range slices.Backward(t.cleanups) {
		f()
	}
}
