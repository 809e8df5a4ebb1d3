package handler

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/replica"
	"kvorum/broker/replica/core"
	"kvorum/broker/share"
	"kvorum/broker/storage"
	"kvorum/broker/storage/logdirs"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// maxWait is how long a test waits for an expected event.
const maxWait = time.Minute

const (
	self  = kafka.BrokerID(1)
	other = kafka.BrokerID(2)
)

// fixture is broker 1 of a cluster, with real replicas on an in-memory file system and a metadata log that the test writes. The controllers,
// coordinators and producer ID allocator are fakes.
type fixture struct {
	t        testing.TB
	dirs     *logdirs.Dirs
	replicas *replica.Partitions
	faults   parkingMonitor
	handlers *Handlers
	bound    *protocol.Handlers[listener.Handler]
	image    atomic.Pointer[image.Image]

	mu          sync.Mutex
	listeners   map[string]string // addresses by name
	created     []string
	autoCreates bool // whether Create really creates topics
	forwarded   []kmsg.Request
	forward     func(kmsg.Request) (kmsg.Response, error)
	served      func(listener.Served) // set before the first request; may be nil

	transactions transactions
	shares       *share.Shares // nil in most tests
}

func newFixture(t testing.TB, change ...func(*Config)) *fixture {
	t.Helper()
	w := &fixture{t: t, listeners: map[string]string{}}
	w.image.Store(image.Empty())
	fs := vfs.NewMem()
	if err := fs.MkdirAll("/logs", 0o755); err != nil {
		t.Fatal(err)
	}
	var err error
	w.dirs, err = logdirs.Open(logdirs.Options{
		FS: fs, Directories: []logdirs.Directory{{Path: "/logs", ID: kafka.UUID{7}}}, OpenFiles: 64,
		Config:          func(topic string) storage.LogConfig { return w.replicas.TopicConfig(topic) },
		RecoveryThreads: 2, ProducerExpirationMs: 86_400_000, Times: logdirs.DefaultTimes,
		Clock: clock.System, Random: rand.Reader, Lost: func(kafka.TopicPartition, storage.Loss) {},
	})
	if err != nil {
		t.Fatal(err)
	}
	w.replicas = replica.New(replica.Config{
		Self: self, Dirs: w.dirs, FS: fs, Clock: clock.System, Log: slog.New(slog.DiscardHandler), LagMax: 30 * time.Second, Controller: w,
		Faults: &w.faults,
	})
	t.Cleanup(func() {
		if err := w.dirs.Close(epochOf(self)); err != nil {
			t.Error(err)
		}
	})
	cfg := Config{
		Self: self, ClusterID: "cluster", BrokerEpoch: func() kafka.BrokerEpoch { return epochOf(self) }, Clock: clock.System,
		Log: slog.New(slog.DiscardHandler),
		Broker: &config.Broker{
			AutoCreateTopics: true, FetchMaxBytes: 55 << 20, FetchSessions: 4, DescribedPartitions: 2000, TopicMetrics: 2, MarkerTimeout: maxWait,
			Transactions: config.TransactionRules{MaxTimeout: time.Minute},
		},
		Image:    w.image.Load,
		Layers:   func() config.Layers { return config.Layers{} },
		Replicas: w.replicas, LogDirs: w.dirs, Retained: w.dirs.Retained, Controllers: w, AutoCreate: w, Transactions: &w.transactions,
	}
	for _, f := range change {
		f(&cfg)
	}
	w.handlers = New(cfg)
	w.bound = w.handlers.Bind(protocol.Broker | protocol.InterBroker)
	w.publish(&record.FeatureLevelRecord{Name: image.FeatureMetadataVersion, FeatureLevel: int16(image.MV40IV1)}, broker(self), broker(other))
	return w
}

// AlterPartition and AssignDirectory ignore the requests that replicas send to the controller.
func (w *fixture) AlterPartition(*replica.Partition, *core.Proposal) {}

func (w *fixture) AssignDirectory(kafka.TopicID, kafka.PartitionID, kafka.DirectoryID) {}

// Create records the topic names. If w.autoCreates is set, it also creates each topic with one partition on this broker.
func (w *fixture) Create(_ context.Context, _ *listener.Request, names []string) {
	w.mu.Lock()
	w.created = append(w.created, names...)
	autoCreates := w.autoCreates
	w.mu.Unlock()
	for _, name := range names {
		if autoCreates {
			w.publish(topic(name), partition(name, 0, self))
		}
	}
}

// CreateWithSettings passes the topics to w.forward.
func (w *fixture) CreateWithSettings(ctx context.Context, _ *listener.Request, topics []kmsg.CreateTopicsRequestTopic, failed func(topic, reason string)) {
	if resp, err := w.Do(ctx, &kmsg.CreateTopicsRequest{Topics: topics}); err == nil {
		for _, t := range resp.(*kmsg.CreateTopicsResponse).Topics {
			if t.ErrorCode != 0 {
				failed(t.Topic, code(t.ErrorCode).Message())
			}
		}
	}
}

func (w *fixture) Do(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.forwarded = append(w.forwarded, req)
	return w.forward(req)
}

func (w *fixture) Forward(ctx context.Context, _ protocol.Principal, _ netip.Addr, r *protocol.Request) (kmsg.Response, error) {
	return w.Do(ctx, r.Body)
}

// publish writes records to the metadata log.
func (w *fixture) publish(records ...record.Record) {
	w.t.Helper()
	d := image.NewDelta(w.image.Load())
	for _, r := range records {
		if err := d.Replay(r); err != nil {
			w.t.Fatal(err)
		}
	}
	next := d.Apply(image.Position{Offset: w.image.Load().At().Offset + kafka.Offset(len(records))})
	w.replicas.Publish(d.Changes(next), next)
	if w.shares != nil {
		w.shares.Follow(d.Changes(next))
	}
	w.image.Store(next)
}

func epochOf(id kafka.BrokerID) kafka.BrokerEpoch { return kafka.BrokerEpoch(10 + id) }

// broker returns a registration with the listener CLIENTS. Broker 1 also has the listener INSIDE.
func broker(id kafka.BrokerID, change ...func(*record.RegisterBrokerRecord)) *record.RegisterBrokerRecord {
	r := &record.RegisterBrokerRecord{
		BrokerID: id, BrokerEpoch: epochOf(id), IncarnationID: kafka.UUID{byte(id)}, LogDirs: []kafka.UUID{{7}},
		EndPoints: []record.Endpoint{{Name: "CLIENTS", Host: fmt.Sprintf("b%d", id), Port: 9092}},
	}
	if id == self {
		r.EndPoints = append(r.EndPoints, record.Endpoint{Name: "INSIDE", Host: "inside", Port: 9093})
	}
	for _, f := range change {
		f(r)
	}
	return r
}

func fenced(r *record.RegisterBrokerRecord) { r.Fenced = true }

func topicID(name string) kafka.TopicID {
	id := kafka.TopicID{15: 200}
	copy(id[:15], name)
	return id
}

func topic(name string) record.Record { return &record.TopicRecord{Name: name, TopicID: topicID(name)} }

func partition(name string, p int, replicas ...kafka.BrokerID) *record.PartitionRecord {
	r := &record.PartitionRecord{
		TopicID: topicID(name), PartitionID: kafka.PartitionID(p), Replicas: replicas, ISR: append([]kafka.BrokerID(nil), replicas...),
		Leader: replicas[0], PartitionEpoch: 1,
	}
	for range replicas {
		r.Directories = append(r.Directories, kafka.UUID{7})
	}
	return r
}

// send sends a request at the given version over the listener CLIENTS and returns the response.
func send[R kmsg.Response](w *fixture, version int16, req kmsg.Request) R {
	w.t.Helper()
	return sendAs[R](w, "CLIENTS", "client", version, req)
}

func sendAs[R kmsg.Response](w *fixture, listenerName, client string, version int16, req kmsg.Request) R {
	w.t.Helper()
	resp, err := w.roundTrip(listenerName, client, version, req)
	if err != nil {
		w.t.Fatalf("%s v%d: %v", kmsg.NameForKey(req.Key()), version, err)
	}
	return resp.(R)
}

// roundTrip sends a request over a new connection. It returns an error if the broker closes the connection instead of responding.
func (w *fixture) roundTrip(listenerName, client string, version int16, req kmsg.Request) (kmsg.Response, error) {
	w.t.Helper()
	conn, err := net.Dial("tcp", w.listen(listenerName))
	if err != nil {
		w.t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(maxWait)); err != nil {
		w.t.Fatal(err)
	}
	req.SetVersion(version)
	if _, err := conn.Write(protocol.AppendRequest(nil, 7, &client, req)); err != nil {
		w.t.Fatal(err)
	}
	resp := req.ResponseKind()
	_, err = protocol.ReadResponseFrame(conn, math.MaxInt32, nil, 7, resp)
	return resp, err
}

// listen starts the named listener on first use and returns its address. All listeners except OUTSIDE are inter-broker listeners.
func (w *fixture) listen(name string) string {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if addr, ok := w.listeners[name]; ok {
		return addr
	}
	bound := w.bound
	if name == "OUTSIDE" {
		bound = w.handlers.Bind(protocol.Broker)
	}
	l, err := listener.New(context.Background(), listener.Config{
		Name: name, Addr: "127.0.0.1:0", Handlers: bound, Budget: listener.NewBudget(listener.DefaultBudget), Log: slog.New(slog.DiscardHandler),
		Events: listener.Events{Served: w.served},
	})
	if err != nil {
		w.t.Fatal(err)
	}
	l.Serve(context.Background())
	w.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), maxWait)
		defer cancel()
		if err := l.Close(ctx); err != nil {
			w.t.Error(err)
		}
	})
	w.listeners[name] = l.Addr().String()
	return w.listeners[name]
}

func code(c int16) errcode.Code { return errcode.Code(c) }
