package quorum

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
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/history"
	"kvorum/integration/kit/peer"
	"kvorum/internal/kafka"
)

// recordsTopic is written continuously. Each broker leads one of its partitions, with replication factor 3 and min.insync.replicas=2.
const recordsTopic = "records"

// load runs two workers. One creates topics and deletes every third topic, and the other produces records.
type load struct {
	history *history.History
	client  *kgo.Client
	admin   *kadm.Client
	stop    context.CancelFunc
	running sync.WaitGroup
	created atomic.Int64 // start time of the last acknowledged topic creation, in Unix nanoseconds
	written atomic.Int64 // start time of the last acknowledged produce request
	failed  atomic.Int64 // envInt of records that failed despite the client's retries
}

// startLoad creates recordsTopic and starts the workers, which stop when the test ends.
func (s *testCluster) startLoad(brokers []int32, addresses []string) *load {
	s.t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(addresses...), kgo.DefaultProduceTopic(recordsTopic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.AlwaysRetryEOF(), kgo.MetadataMinAge(100*time.Millisecond), kgo.AllowIdempotentProduceCancellation())
	if err != nil {
		s.t.Fatal(err)
	}
	l := &load{history: history.New(), client: client, admin: kadm.NewClient(client)}
	l.admin.SetTimeoutMillis(5000)
	l.history.Created(recordsTopic, history.Maybe, kafka.ZeroUUID)
	s.createRecords(client, brokers)
	ctx, stop := context.WithCancel(s.ctx)
	l.stop = stop
	for _, work := range []func(context.Context, int){l.createTopic, l.write} {
		l.running.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				work(ctx, n)
				select {
				case <-ctx.Done():
				case <-time.After(10 * time.Millisecond): // Keep the load light, because all nodes share two cores.
				}
			}
		})
	}
	s.t.Cleanup(func() {
		l.finish()
		client.Close()
	})
	return l
}

func (s *testCluster) createRecords(client *kgo.Client, brokers []int32) {
	s.t.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = recordsTopic, -1, -1
	topic.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: kmsg.StringPtr("2")}}
	for i := range brokers {
		on := []int32{brokers[i], brokers[(i+1)%len(brokers)], brokers[(i+2)%len(brokers)]}
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: on})
	}
	req.Topics = append(req.Topics, topic)
	s.wait("the records topic exists", func() bool {
		resp, err := req.RequestWith(s.ctx, client)
		return err == nil && (resp.Topics[0].ErrorCode == 0 || resp.Topics[0].ErrorCode == kerr.TopicAlreadyExists.Code)
	})
}

// finish stops the workers and waits for them.
func (l *load) finish() {
	l.stop()
	l.running.Wait()
}

func (l *load) createTopic(ctx context.Context, n int) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second) // After a timeout, the outcome is unknown.
	defer cancel()
	name := fmt.Sprintf("topic-%d", n)
	l.history.Created(name, history.Maybe, kafka.ZeroUUID)
	start := time.Now()
	response, err := l.admin.CreateTopic(ctx, 1, 1, nil, name)
	if err != nil {
		return // The topic may exist, because a client retry may have found the topic from its first attempt.
	}
	l.history.Created(name, history.Acknowledged, kafka.TopicID(response.ID))
	l.created.Store(start.UnixNano())
	if n%3 != 0 {
		return
	}
	l.history.Deleted(name, history.Maybe)
	if _, err := l.admin.DeleteTopic(ctx, name); err == nil {
		l.history.Deleted(name, history.Acknowledged)
	}
}

func (l *load) write(ctx context.Context, n int) {
	value := fmt.Sprintf("record-%d", n)
	l.history.Sent(value)
	start := time.Now()
	record, err := l.client.ProduceSync(ctx, kgo.StringRecord(value)).First()
	if err != nil {
		if ctx.Err() == nil {
			l.failed.Add(1)
		}
		return
	}
	l.history.Acked(value, history.Position{Partition: record.Partition, Offset: record.Offset})
	l.written.Store(start.UnixNano())
}

// awaitProgress waits until an operation that started after since has been acknowledged.
func (s *testCluster) awaitProgress(what string, last *atomic.Int64, since time.Time) {
	s.t.Helper()
	s.wait(what, func() bool { return last.Load() > since.UnixNano() })
}

// check compares the acknowledged operations with the state of each broker.
func (l *load) check(ctx context.Context, t *testing.T, addresses []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for _, address := range addresses {
		for {
			observed, err := l.observe(ctx, address)
			violations := l.history.Check(observed)
			if err == nil && len(violations) == 0 {
				break
			}
			if ctx.Err() != nil {
				t.Fatalf("%s: %v; %d violations, such as %v", address, err, len(violations), violations[:min(len(violations), 10)])
			}
			time.Sleep(100 * time.Millisecond) // A broker may lag behind the latest operations.
		}
	}
}

// observe reads a broker's list of topics and all records.
func (l *load) observe(ctx context.Context, broker string) (o history.Observed, err error) {
	o = history.Observed{Topics: map[string]kafka.TopicID{}, Records: map[history.Position]string{}}
	client, err := kgo.NewClient(append(peer.ClientOptions(ctx), kgo.SeedBrokers(broker), kgo.ConsumeTopics(recordsTopic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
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
	ends, err := admin.ListEndOffsets(ctx, recordsTopic)
	if err = errors.Join(err, ends.Error()); err != nil {
		return o, err
	}
	missing := 0
	ends.Each(func(e kadm.ListedOffset) { missing += int(e.Offset) })
	for missing > 0 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return o, fmt.Errorf("read back the records, %d remaining: %w", missing, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			o.Records[history.Position{Partition: r.Partition, Offset: r.Offset}] = string(r.Value)
			missing--
		})
	}
	return o, nil
}
