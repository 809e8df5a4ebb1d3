package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/history"
	"kvorum/integration/kit/peer"
	"kvorum/internal/kafka"
)

// LoadTopic receives the records of a Load. The test creates it.
const LoadTopic = "records"

// Load runs two workers and records their history. One creates topics and deletes every third topic, and the other produces records.
type Load struct {
	History *history.History
	// Created and Written are the send times, in Unix nanoseconds, of the last acknowledged topic creation and record.
	Created, Written atomic.Int64
	// Failed counts the records that failed despite the client's retries.
	Failed atomic.Int64

	client  *kgo.Client
	admin   *kadm.Client
	timeout time.Duration
	stop    context.CancelFunc
	running sync.WaitGroup
}

// NewLoadClient returns a client for StartLoad. It distributes the records over all partitions, and retries if a dying broker closes a new connection.
func NewLoadClient(t testing.TB, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	return NewClient(t, append([]kgo.Opt{
		kgo.DefaultProduceTopic(LoadTopic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.AlwaysRetryEOF(), kgo.MetadataMinAge(100 * time.Millisecond),
	}, options...)...)
}

// StartLoad starts the workers, which run until Finish is called or the test ends. Each worker pauses between its operations. The outcome of a topic
// operation is unknown after timeout.
func StartLoad(ctx context.Context, t testing.TB, client *kgo.Client, pause, timeout time.Duration) *Load {
	l := &Load{History: history.New(), client: client, admin: kadm.NewClient(client), timeout: timeout}
	l.admin.SetTimeoutMillis(5000)
	l.History.Created(LoadTopic, history.Maybe, kafka.ZeroUUID)
	ctx, l.stop = context.WithCancel(ctx)
	for _, work := range []func(context.Context, int){l.createTopic, l.produce} {
		l.running.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				work(ctx, n)
				select {
				case <-ctx.Done():
				case <-time.After(pause):
				}
			}
		})
	}
	t.Cleanup(l.Finish)
	return l
}

// Finish stops the workers and waits for them.
func (l *Load) Finish() {
	l.stop()
	l.running.Wait()
}

// createTopic creates one topic, and deletes it if n is a multiple of 3.
func (l *Load) createTopic(ctx context.Context, n int) {
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	name := fmt.Sprintf("topic-%d", n)
	l.History.Created(name, history.Maybe, kafka.ZeroUUID)
	start := time.Now()
	response, err := l.admin.CreateTopic(ctx, 1, 1, nil, name)
	if err != nil {
		return // The topic may exist, because a client retry may have found the topic from its first attempt.
	}
	l.History.Created(name, history.Acknowledged, kafka.TopicID(response.ID))
	l.Created.Store(start.UnixNano())
	if n%3 != 0 {
		return
	}
	l.History.Deleted(name, history.Maybe)
	if _, err := l.admin.DeleteTopic(ctx, name); err == nil {
		l.History.Deleted(name, history.Acknowledged)
	}
}

// produce writes one record with an idempotent acks=all producer.
func (l *Load) produce(ctx context.Context, n int) {
	value := fmt.Sprintf("record-%d", n)
	l.History.Sent(value)
	start := time.Now()
	record, err := l.client.ProduceSync(ctx, kgo.StringRecord(value)).First()
	if err != nil {
		if ctx.Err() == nil {
			l.Failed.Add(1)
		}
		return
	}
	l.History.Acked(value, history.Position{Partition: record.Partition, Offset: record.Offset})
	l.Written.Store(start.UnixNano())
}

// Check compares the history of a finished load with the state of each broker. A broker may lag behind the last operations for up to lag.
func (l *Load) Check(ctx context.Context, t testing.TB, brokers []string, lag time.Duration) {
	t.Helper()
	for _, broker := range brokers {
		eventually(ctx, t, lag, "the state of "+broker+" to match the history", func(ctx context.Context) error {
			observed, err := Observe(ctx, broker)
			if err != nil {
				return err
			}
			if violations := l.History.Check(observed); len(violations) > 0 {
				return fmt.Errorf("%d violations, such as %v", len(violations), violations[:min(len(violations), 10)])
			}
			return nil
		}, nil)
	}
}

// Observe reads one broker's list of topics, and all records of LoadTopic.
func Observe(ctx context.Context, broker string) (history.Observed, error) {
	o := history.Observed{Topics: map[string]kafka.TopicID{}}
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(broker), kgo.ConsumeTopics(LoadTopic)}, peer.ClientOptions(ctx)...)...)
	if err != nil {
		return o, err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	topics, err := admin.ListTopics(ctx)
	if err != nil {
		return o, err
	}
	for name, d := range topics {
		o.Topics[name] = kafka.TopicID(d.ID)
	}
	ends, err := admin.ListEndOffsets(ctx, LoadTopic)
	if err = errors.Join(err, ends.Error()); err != nil {
		return o, err
	}
	o.Records, err = ReadRecords(ctx, client, ends[LoadTopic])
	missing := -len(o.Records)
	ends.Each(func(e kadm.ListedOffset) { missing += int(e.Offset) })
	if err == nil && missing > 0 {
		err = fmt.Errorf("%d offsets of %s have no record", missing, LoadTopic)
	}
	return o, err
}

// ReadRecords polls a consumer of one topic up to the given end offsets, and returns the values. If the topic has transactions, the client needs
// kgo.KeepControlRecords to reach its end.
func ReadRecords(ctx context.Context, client *kgo.Client, ends map[int32]kadm.ListedOffset) (map[history.Position]string, error) {
	values, pending := map[history.Position]string{}, maps.Clone(ends)
	maps.DeleteFunc(pending, func(_ int32, end kadm.ListedOffset) bool { return end.Offset == 0 })
	for len(pending) > 0 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, fmt.Errorf("read up to the end offsets %v, after %d records: %w", pending, len(values), err)
		}
		for r := range fetches.RecordsAll() {
			if !r.Attrs.IsControl() {
				values[history.Position{Partition: r.Partition, Offset: r.Offset}] = string(r.Value)
			}
			if r.Offset+1 >= ends[r.Partition].Offset {
				delete(pending, r.Partition)
			}
		}
	}
	return values, nil
}
