package kvorumtest_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/batcher"
	"kvorum/broker/kvorumtest"
	"kvorum/broker/metadata"
	"kvorum/broker/remote/catalog"
	"kvorum/broker/remote/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
	"kvorum/security/link"
)

const metadataPartitions = 2

// world is a real cluster without tiered storage of its own. The catalogs under test connect to it from outside, and receive an image that refresh derives
// from a Metadata response. A test thus decides when they learn of a change.
type world struct {
	*testing.T
	ctx       context.Context
	cluster   *kvorumtest.Cluster
	client    *kgo.Client
	admin     *kadm.Client
	images    *metadata.Visible
	endpoints sync.Map // by broker ID
	accept    atomic.Bool
	// assignment places the metadata partitions, if it is set before the topic is created.
	assignment []kmsg.CreateTopicsRequestTopicReplicaAssignment

	mu     sync.Mutex // serializes refresh
	tiered bool
}

func newWorld(t *testing.T, brokers int) *world {
	t.Parallel()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	t.Cleanup(cancel)
	w := &world{T: t, ctx: ctx, images: metadata.NewVisible(), tiered: true}
	w.cluster = kvorumtest.StartCluster(t, brokers, kvorumtest.Logger(slog.New(slog.DiscardHandler)))
	client, err := kgo.NewClient(kgo.SeedBrokers(w.cluster.Bootstrap), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10*time.Millisecond))
	w.must(err)
	t.Cleanup(client.Close)
	w.client, w.admin = client, kadm.NewClient(client)
	return w
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) await(what string, ok func() bool) {
	w.Helper()
	for !ok() {
		if w.ctx.Err() != nil {
			w.Fatalf("timed out waiting for %s", what)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// refresh publishes the cluster's current metadata.
func (w *world) refresh() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	res, err := kmsg.NewPtrMetadataRequest().RequestWith(w.ctx, w.client.SeedBrokers()[0])
	if err != nil {
		return err
	}
	messages := []record.Message{{Record: &record.FeatureLevelRecord{Name: image.FeatureMetadataVersion, FeatureLevel: int16(image.MV40IV1)}}}
	add := func(r record.Record) { messages = append(messages, record.Message{Record: r}) }
	for _, b := range res.Brokers {
		w.endpoints.Store(kafka.BrokerID(b.NodeID), kafka.Endpoint{Host: b.Host, Port: uint16(b.Port)})
		add(&record.RegisterBrokerRecord{BrokerID: kafka.BrokerID(b.NodeID)})
	}
	for _, t := range res.Topics {
		add(&record.TopicRecord{Name: *t.Topic, TopicID: t.TopicID})
		for _, p := range t.Partitions {
			replicas := []kafka.BrokerID{kafka.BrokerID(p.Replicas[0])}
			add(&record.PartitionRecord{
				TopicID: t.TopicID, PartitionID: kafka.PartitionID(p.Partition), Replicas: replicas, ISR: replicas,
				Leader: kafka.BrokerID(p.Leader), LeaderEpoch: kafka.LeaderEpoch(p.LeaderEpoch),
			})
		}
	}
	add(&record.TopicRecord{Name: "orders", TopicID: ordersID})
	add(&record.ConfigRecord{ResourceType: int8(image.ResourceTopic), ResourceName: "orders", Name: "remote.storage.enable", Value: new(fmt.Sprint(w.tiered))})
	im, err := image.Fold(image.Empty(), 0, 0, 0, messages)
	if err == nil {
		w.images.Publish(im)
	}
	return err
}

// awaitLeader refreshes the image until a metadata partition has the given leader.
func (w *world) awaitLeader(partition kafka.PartitionID, leader kafka.BrokerID) {
	w.Helper()
	w.await(fmt.Sprint("leader ", leader), func() bool {
		w.must(w.refresh())
		return w.images.Load().TopicByName(catalog.Topic).Partition(partition).Leader == leader
	})
}

func (w *world) setAccept(accept bool) {
	w.accept.Store(accept)
	w.must(w.refresh())
}

func (w *world) create(ctx context.Context, topic kmsg.CreateTopicsRequestTopic) error {
	if w.assignment != nil {
		topic.NumPartitions, topic.ReplicationFactor, topic.ReplicaAssignment = -1, -1, w.assignment
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	res, err := req.RequestWith(ctx, w.client.SeedBrokers()[0])
	if err != nil {
		return err
	}
	return errors.Join(errcode.Code(res.Topics[0].ErrorCode).Err(), w.refresh())
}

func (w *world) dial(ctx context.Context, to kafka.BrokerID) (batcher.Link, error) {
	endpoint, _ := w.endpoints.Load(to)
	conn, err := link.Open(ctx, endpoint.(kafka.Endpoint), link.Options{Dial: link.Plaintext, ClientID: "test", MaxResponse: 64 << 20, Negotiate: true})
	if err != nil {
		return nil, err
	}
	return conn, nil
}

// produce writes raw values to a metadata partition, compressed.
func (w *world) produce(partition int32, key []byte, values ...[]byte) {
	w.Helper()
	var records []*kgo.Record
	for _, value := range values {
		records = append(records, &kgo.Record{Topic: catalog.Topic, Partition: partition, Key: key, Value: value})
	}
	w.must(w.client.ProduceSync(w.ctx, records...).FirstErr())
}

// member is the catalogs of one broker.
type member struct {
	*catalog.Catalogs
	w    *world
	cfg  catalog.Config
	stop func()
}

func (w *world) join(options ...func(*catalog.Config)) *member {
	w.must(w.refresh())
	m := &member{w: w, cfg: catalog.Config{
		Images: w.images, Dial: w.dial, Create: w.create, NewTopic: catalog.TopicSettings{Partitions: metadataPartitions, ReplicationFactor: 1, RetentionMs: -1},
		LogConfig:        func() storage.LogConfig { return storage.LogConfig{Delete: true, RetentionMs: -1, RetentionBytes: -1} },
		AcceptIncomplete: w.accept.Load, FS: vfs.Default, Dir: w.TempDir(), MaxBytes: 1 << 30, Logger: slog.New(slog.DiscardHandler),
	}}
	for _, option := range options {
		option(&m.cfg)
	}
	m.start()
	w.Cleanup(func() { m.stop() })
	return m
}

func (m *member) start() {
	ctx, cancel := context.WithCancel(m.w.ctx)
	var running sync.WaitGroup
	m.Catalogs, m.stop = catalog.New(m.cfg), func() { cancel(); running.Wait() }
	running.Go(func() { m.Run(ctx) })
}

func (m *member) restart() {
	m.stop()
	m.start()
}

// segments returns the number of segments of p, or -1 if its catalog is not loaded.
func (m *member) segments(p core.Partition) int {
	n := -1
	m.View(p, func(c *core.Catalog) { n = c.Len() })
	return n
}

// wantComplete checks that Sync succeeds and leaves n segments.
func (m *member) wantComplete(p core.Partition, n int) {
	m.w.Helper()
	m.w.must(m.Sync(m.w.ctx, p))
	if got := m.segments(p); got != n {
		m.w.Fatalf("%s has %d segments, want %d", p.TopicPartition, got, n)
	}
}

// wantIncomplete checks that Sync fails for the given reason, and that a problem reports that reason.
func (m *member) wantIncomplete(p core.Partition, reason string) {
	m.w.Helper()
	if err := m.Sync(m.w.ctx, p); !errors.Is(err, catalog.ErrIncomplete) || !strings.Contains(err.Error(), reason) || !m.reports(reason) {
		m.w.Fatalf("Sync returned %v with problems %+v, want an incomplete catalog because of %q", err, m.Problems(), reason)
	}
}

func (m *member) reports(text string) bool {
	return strings.Contains(fmt.Sprint(m.Problems()), text)
}

// recover accepts the incomplete catalog, as an operator does.
func (m *member) recover() {
	m.w.Helper()
	m.w.setAccept(true)
	m.w.await("the recovery", func() bool { return len(m.Problems()) == 1 && !m.Problems()[0].Fails() })
	m.w.setAccept(false)
}

var ordersID = kafka.TopicID{1}

func orders(partition int) core.Partition {
	return core.Partition{TopicPartition: kafka.TopicPartition{Topic: "orders", Partition: kafka.PartitionID(partition)}, TopicID: ordersID}
}

// storedIn returns a partition whose records are in the given metadata partition.
func storedIn(metadataPartition kafka.PartitionID) core.Partition {
	for i := 0; ; i++ {
		if orders(i).MetadataPartition(metadataPartitions) == metadataPartition {
			return orders(i)
		}
	}
}

// catalogCopied returns the records that add and finish the given segments of p, each of which has ten offsets.
func catalogCopied(p core.Partition, segments ...int) (records []core.Record) {
	for _, n := range segments {
		id, start := core.SegmentID{byte(n), byte(n >> 8)}, kafka.Offset(10*n)
		records = append(records, []core.Record{
			{Partition: p, Segment: core.Segment{ID: id, Start: start, Last: start + 9, Epochs: []kafka.EpochStart{{Start: start}}}},
			{Type: core.SegmentUpdated, Partition: p, Segment: core.Segment{ID: id, State: core.CopyFinished}},
		}...)
	}
	return records
}
