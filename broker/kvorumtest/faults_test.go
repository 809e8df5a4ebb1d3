package kvorumtest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/kvorumtest"
)

// TestFaults checks that clients either recover from injected faults or report them. The subtests share one cluster, and each has its own topic.
func TestFaults(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name string
		run  func(*faultTest)
	}{
		{"transient-error", transientError}, {"persistent-error", persistentError}, {"lost-request", lostRequest},
		{"lost-response", lostResponse}, {"delay", delay}, {"consumer", consumer}, {"replication", replicationUnaffected}, {"kafka-go", kafkaGo},
		{"telemetry", telemetryMustBeListed},
	}
	var topics []kvorumtest.Topic
	for _, test := range tests {
		topics = append(topics, kvorumtest.Topic{Name: test.name, Replicas: 3})
	}
	cluster := kvorumtest.StartCluster(t, 3, kvorumtest.Topics(topics...))
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			defer cancel()
			test.run(&faultTest{T: t, ctx: ctx, cluster: cluster, topic: test.name})
		})
	}
}

// faultTest holds the state of one subtest of TestFaults.
type faultTest struct {
	*testing.T
	ctx     context.Context
	cluster *kvorumtest.Cluster
	topic   string
}

// client returns a client with minimal retry backoff.
func (f *faultTest) client(opts ...kgo.Opt) *kgo.Client {
	f.Helper()
	const pause = 10 * time.Millisecond
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(f.cluster.Bootstrap), kgo.DefaultProduceTopic(f.topic),
		kgo.RetryBackoffFn(func(int) time.Duration { return pause }), kgo.MetadataMinAge(pause))...)
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(c.Close)
	return c
}

func (f *faultTest) produce(c *kgo.Client, value string) error {
	return c.ProduceSync(f.ctx, kgo.StringRecord(value)).FirstErr()
}

func (f *faultTest) mustProduce(c *kgo.Client, value string) {
	f.Helper()
	if err := f.produce(c, value); err != nil {
		f.Fatal(err)
	}
}

func (f *faultTest) wantCount(fault *kvorumtest.Injected, want int) {
	f.Helper()
	if got := fault.Count(); got != want {
		f.Errorf("fault applied to %d requests, want %d", got, want)
	}
}

var produce = []kmsg.Key{kmsg.Produce}

func transientError(f *faultTest) {
	fault := f.cluster.Inject(kvorumtest.Fault{Requests: produce, Times: 3, Error: kerr.NotLeaderForPartition})
	f.mustProduce(f.client(), "one")
	f.wantCount(fault, 3)
}

func persistentError(f *faultTest) {
	fault := f.cluster.Inject(kvorumtest.Fault{Requests: produce, Error: kerr.TopicAuthorizationFailed})
	if err := f.produce(f.client(), "one"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		f.Errorf("got %v, want TOPIC_AUTHORIZATION_FAILED", err)
	}
	fault.Remove()
	f.mustProduce(f.client(), "two")
}

func lostRequest(f *faultTest) {
	fault := f.cluster.Inject(kvorumtest.Fault{Requests: produce, Times: 1, DropRequest: true})
	f.mustProduce(f.client(), "one")
	f.wantCount(fault, 1)
}

// lostResponse checks that a lost response leaves one copy of the record with an idempotent producer, and two copies otherwise.
func lostResponse(f *faultTest) {
	for _, opts := range [][]kgo.Opt{nil, {kgo.DisableIdempotentWrite()}} {
		fault := f.cluster.Inject(kvorumtest.Fault{Requests: produce, Times: 1, DropAnswer: true})
		f.mustProduce(f.client(opts...), "a record")
		f.wantCount(fault, 1)
	}
	end := kgo.StringRecord("the end")
	if err := f.client().ProduceSync(f.ctx, end).FirstErr(); err != nil || end.Offset != 3 {
		f.Errorf("got %d records before the last one, want 3 (1 idempotent, 2 duplicates); error %v", end.Offset, err)
	}
}

func delay(f *faultTest) {
	const wait = 100 * time.Millisecond
	f.cluster.Inject(kvorumtest.Fault{Requests: produce, Times: 1, Delay: wait})
	c, start := f.client(), time.Now()
	f.mustProduce(c, "late")
	if took := time.Since(start); took < wait {
		f.Errorf("took %v, want at least %v", took, wait)
	}
	endless := f.cluster.Inject(kvorumtest.Fault{Requests: produce, Delay: time.Hour})
	time.AfterFunc(wait, endless.Remove)
	f.mustProduce(c, "freed")
}

// consumer injects errors during a fetch session, whose incremental requests list no partitions.
func consumer(f *faultTest) {
	c := f.client(kgo.ConsumeTopics(f.topic), kgo.FetchMaxWait(50*time.Millisecond))
	read := func(value string) {
		f.mustProduce(c, value)
		if got := c.PollFetches(f.ctx).Records(); len(got) != 1 || string(got[0].Value) != value {
			f.Fatalf("got %v, want %s", got, value)
		}
	}
	read("one")
	fault := f.cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.Fetch}, Times: 2, Error: kerr.NotLeaderForPartition})
	for fault.Count() < 2 && f.ctx.Err() == nil {
		time.Sleep(time.Millisecond)
	}
	read("two")
	f.cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.Fetch}, Times: 1, Error: kerr.TopicAuthorizationFailed})
	if errs := c.PollFetches(f.ctx).Errors(); len(errs) != 1 || !errors.Is(errs[0].Err, kerr.TopicAuthorizationFailed) {
		f.Errorf("got %v, want TOPIC_AUTHORIZATION_FAILED", errs)
	}
}

// replicationUnaffected checks that a record is still replicated while all client requests except Produce are dropped.
func replicationUnaffected(f *faultTest) {
	c := f.client()
	f.mustProduce(c, "one")
	fault := f.cluster.Inject(kvorumtest.Fault{
		Match: func(r kmsg.Request) bool { return kmsg.Key(r.Key()) != kmsg.Produce }, DropRequest: true,
	})
	defer fault.Remove()
	f.mustProduce(c, "two")
}

// telemetryMustBeListed checks that the background requests of client telemetry cannot use up a fault for all APIs.
func telemetryMustBeListed(f *faultTest) {
	get := kmsg.NewPtrGetTelemetrySubscriptionsRequest()
	all := f.cluster.Inject(kvorumtest.Fault{Match: func(r kmsg.Request) bool { return r.Key() == get.Key() }})
	defer all.Remove()
	listed := f.cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.GetTelemetrySubscriptions}, Times: 1})
	if _, err := get.RequestWith(f.ctx, f.client()); err != nil {
		f.Fatal(err)
	}
	f.wantCount(all, 0)
	f.wantCount(listed, 1)
}

func kafkaGo(f *faultTest) {
	transport := new(kafka.Transport)
	defer transport.CloseIdleConnections()
	w := &kafka.Writer{
		Addr: kafka.TCP(f.cluster.Bootstrap), Topic: f.topic, RequiredAcks: kafka.RequireAll, Transport: transport,
		BatchTimeout: time.Millisecond, WriteBackoffMin: time.Millisecond,
	}
	defer w.Close()
	fault := f.cluster.Inject(kvorumtest.Fault{Requests: produce, Times: 2, Error: kerr.NotLeaderForPartition})
	if err := w.WriteMessages(f.ctx, kafka.Message{Value: []byte("one")}); err != nil {
		f.Error(err)
	}
	f.wantCount(fault, 2)
}
