package randomized

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/history"
	"kvorum/integration/kit/peer"
	"kvorum/internal/kafka"
)

// recordsTopic receives the produced records. It is created before the load starts.
const recordsTopic = "records"

const (
	partitions = 3
	// operationTimeout limits one client operation. After a timeout, the outcome is unknown (history.Maybe).
	operationTimeout = 20 * time.Second
	// pause is the delay between a client's operations. It keeps the load light, because several JVMs share two cores.
	pause = 20 * time.Millisecond
)

// traffic runs two workers. One creates topics and deletes every third topic, and the other produces records.
type traffic struct {
	history *history.History
	admin   *kadm.Client
	client  *kgo.Client

	stop    context.CancelFunc
	running sync.WaitGroup
	created atomic.Pointer[time.Time] // send time of the last acknowledged topic creation
	written atomic.Pointer[time.Time] // send time of the last acknowledged record
}

// startTraffic creates recordsTopic and starts the workers. They run until finish is called or the test ends.
func startTraffic(t *testing.T, bootstrap []string) *traffic {
	t.Helper()
	client, err := kgo.NewClient(
		kgo.SeedBrokers(bootstrap...), kgo.DefaultProduceTopic(recordsTopic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.AlwaysRetryEOF(), kgo.MetadataMinAge(100*time.Millisecond), kgo.RequestTimeoutOverhead(5*time.Second),
	)
	if err != nil {
		t.Fatal(err)
	}
	tr := &traffic{history: history.New(), client: client, admin: kadm.NewClient(client)}
	tr.admin.SetTimeoutMillis(5000)
	ctx, cancel := context.WithCancel(context.Background())
	tr.stop = cancel
	tr.history.Created(recordsTopic, history.Maybe, kafka.ZeroUUID)
	min := "2"
	create(ctx, t, tr.admin, partitions, 3, map[string]*string{"min.insync.replicas": &min}, recordsTopic)
	for _, work := range []func(context.Context, int){tr.createTopic, tr.produce} {
		tr.running.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				work(ctx, n)
				select {
				case <-ctx.Done():
				case <-time.After(pause):
				}
			}
		})
	}
	t.Cleanup(func() {
		tr.finish()
		client.Close()
	})
	return tr
}

// create creates a topic. It retries, because an election can lose the response, and the short sessions can briefly fence a stalled broker.
func create(ctx context.Context, t *testing.T, admin *kadm.Client, partitions int32, replicas int16, configs map[string]*string, name string) {
	t.Helper()
	for deadline := time.Now().Add(recoveryTimeout); ; time.Sleep(50 * time.Millisecond) {
		_, err := admin.CreateTopic(ctx, partitions, replicas, configs, name)
		if err == nil || errors.Is(err, kerr.TopicAlreadyExists) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("create %s: %v", name, err)
		}
	}
}

// finish stops the workers and waits for them.
func (tr *traffic) finish() {
	tr.stop()
	tr.running.Wait()
}

// createTopic creates one topic, and deletes it if n is a multiple of 3.
func (tr *traffic) createTopic(ctx context.Context, n int) {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	name := fmt.Sprintf("topic-%d", n)
	tr.history.Created(name, history.Maybe, kafka.ZeroUUID)
	start := time.Now()
	response, err := tr.admin.CreateTopic(ctx, 1, 1, nil, name)
	if err != nil {
		return // The topic may exist, because a client retry may have found the topic from its first attempt.
	}
	tr.history.Created(name, history.Acknowledged, kafka.TopicID(response.ID))
	tr.created.Store(&start)
	if n%3 != 0 {
		return
	}
	tr.history.Deleted(name, history.Maybe)
	if _, err := tr.admin.DeleteTopic(ctx, name); err == nil {
		tr.history.Deleted(name, history.Acknowledged)
	}
}

// produce writes one record with an idempotent acks=all producer.
func (tr *traffic) produce(ctx context.Context, n int) {
	value := fmt.Sprintf("record-%d", n)
	tr.history.Sent(value)
	start := time.Now()
	record, err := tr.client.ProduceSync(ctx, kgo.StringRecord(value)).First()
	if err != nil {
		return
	}
	tr.history.Acked(value, history.Position{Partition: record.Partition, Offset: record.Offset})
	tr.written.Store(&start)
}

// awaitAcksAfter waits until a topic creation and a record that were sent after moment have been acknowledged.
func (tr *traffic) awaitAcksAfter(t *testing.T, moment time.Time, within time.Duration) {
	t.Helper()
	deadline := time.Now().Add(within)
	for {
		created, written := tr.created.Load(), tr.written.Load()
		if created != nil && written != nil && created.After(moment) && written.After(moment) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("no topic creation and record were acknowledged within %v; the last acknowledged ones were sent at %v and %v, want after %v", within, created,
				written, moment)
		}
		time.Sleep(time.Millisecond)
	}
}

// observe reads one broker's list of topics, and all records.
func (tr *traffic) observe(ctx context.Context, t *testing.T, broker string) history.Observed {
	t.Helper()
	o := history.Observed{Topics: map[string]kafka.TopicID{}, Records: map[history.Position]string{}}
	client, err := kgo.NewClient(append(peer.ClientOptions(ctx), kgo.SeedBrokers(broker), kgo.ConsumeTopics(recordsTopic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	topics, err := admin.ListTopics(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for name, d := range topics {
		o.Topics[name] = kafka.TopicID(d.ID)
	}
	ends, err := admin.ListEndOffsets(ctx, recordsTopic)
	if err != nil {
		t.Fatal(err)
	}
	missing := 0
	ends.Each(func(e kadm.ListedOffset) { missing += int(e.Offset) })
	for missing > 0 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("read back the records, %d remaining: %v", missing, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			o.Records[history.Position{Partition: r.Partition, Offset: r.Offset}] = string(r.Value)
			missing--
		})
	}
	return o
}
