package remote

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/broker/remote/reader"
	"kvorum/broker/storage"
	"kvorum/broker/storage/logdirs"
	"kvorum/broker/storage/producer"
	"kvorum/broker/storage/sidecar"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/internal/vfs"
	"kvorum/listener/quota"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
)

var orders = core.Partition{TopicPartition: kafka.TopicPartition{Topic: "orders"}, TopicID: kafka.TopicID{7}}

const restoreWindow = 10 * time.Minute

// fixture runs a Service in a synctest bubble, with a real log and a real directory store. The catalog is not replicated, because that needs a network.
type fixture struct {
	*testing.T
	service *Service
	reader  *reader.Reader
	objects object.Options
	stop    func()
	dirs    *logdirs.Dirs
	store   *faultyStore
	catalog *localCatalog
	replica *testReplica
	image   atomic.Pointer[image.Image]
	// unconfirmed simulates the loss of the controllers.
	unconfirmed atomic.Bool
	// confirm replaces the response of the controller.
	confirm atomic.Pointer[func() (nowMs int64, err error)]
}

func withService(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{T: t, catalog: new(localCatalog), replica: new(testReplica), objects: object.Options{Prefix: "new/", ChunkSize: 1 << 20}}
		directory, err := bucket.OpenDirectory(t.TempDir())
		f.must(err)
		f.dirs, err = logdirs.Open(logdirs.Options{
			FS: vfs.Default, Directories: []logdirs.Directory{{Path: t.TempDir()}, {Path: t.TempDir()}}, OpenFiles: 8, Clock: clock.System,
		})
		f.must(err)
		defer func() { f.must(f.dirs.Close(1)) }()
		f.store = &faultyStore{Store: directory}
		f.replica.log, err = storage.Open(storage.Options{
			Partition: orders.TopicPartition, TopicID: orders.TopicID, Dir: t.TempDir(), Files: storage.NewFiles(vfs.Default, 100), Clean: true,
			Config: topicConfig(),
		})
		f.must(err)
		defer f.replica.log.Close()
		f.replica.leads.Store(true)
		f.image.Store(image.Empty())
		f.start()
		defer func() { f.stop() }()
		f.publish(true, &record.TopicRecord{Name: kafka.RemoteMetadataTopic, TopicID: kafka.TopicID{9}},
			&record.PartitionRecord{TopicID: kafka.TopicID{9}, Leader: 1, Replicas: []kafka.BrokerID{1}, ISR: []kafka.BrokerID{1}},
			&record.TopicRecord{Name: orders.Topic, TopicID: orders.TopicID},
			&record.PartitionRecord{TopicID: orders.TopicID, Leader: 1, Replicas: []kafka.BrokerID{1}, ISR: []kafka.BrokerID{1}})
		test(f)
	})
}

// topicConfig returns the config of a tiered topic with the given pairs of names and values.
func topicConfig(pairs ...string) storage.LogConfig {
	topic := map[string]string{"remote.storage.enable": "true", "local.retention.bytes": "1", "retention.ms": "-1"}
	for i := 0; i < len(pairs); i += 2 {
		topic[pairs[i]] = pairs[i+1]
	}
	layers, _ := image.Empty().Layers(1, map[string]string{"remote.log.storage.system.enable": "true"})
	return storage.NewLogConfig(layers, topic)
}

func (f *fixture) start() {
	f.reader = reader.New(reader.Config{Store: f.store, Prefix: f.objects.Prefix, Keys: f.objects.Keys, Catalogs: f.catalog, CacheBytes: 1 << 20})
	f.service = New(Config{
		Self: 1, Store: f.store, StoreName: "test", Objects: f.objects, Catalogs: f.catalog, Reader: f.reader,
		Image: f.image.Load, Confirmed: func() bool { return !f.unconfirmed.Load() },
		Confirm: func(context.Context) (int64, error) {
			if confirm := f.confirm.Load(); confirm != nil {
				return (*confirm)()
			}
			return time.Now().UnixMilli(), nil
		},
		DeleteLocal: func(_ kafka.TopicPartition, l *storage.Log, verified kafka.EpochOffset) {
			if _, err := l.Tiering().DeleteVerified(verified, time.Now().UnixMilli(), true); err != nil {
				f.Error(err)
			}
		},
		Hosted: func() []Replica {
			if f.image.Load().Topic(orders.TopicID) == nil {
				return nil
			}
			return []Replica{f.replica}
		},
		Disks: func() []diskspace.Status {
			return []diskspace.Status{{Directory: "/data", Free: 100_000, Growth: diskspace.Growth{Bytes: 1000, Period: time.Minute}}}
		},
		Interval: 30 * time.Second, MaxCustomBytes: 128, CopyWindow: quota.DefaultWindow,
		RestoreWindow: func() time.Duration { return restoreWindow },
		DeletedTopics: f.dirs.Values(sidecar.DeletedTieredTopics), Random: rand.Reader, Logger: slog.New(slog.DiscardHandler),
	}, config.RemoteTuning{CopierThreads: 2, ExpirationThreads: 2})
	ctx, cancel := context.WithCancel(f.Context())
	var running sync.WaitGroup
	running.Go(func() { f.service.Run(ctx) })
	running.Go(func() { f.reader.Run(ctx) })
	f.stop = func() { cancel(); running.Wait() }
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) publish(fromLog bool, records ...record.Record) {
	var messages []record.Message
	for _, r := range records {
		messages = append(messages, record.Message{Record: r})
	}
	before := f.image.Load()
	next, err := image.Fold(before, before.At().Offset+1, 1, 0, messages)
	f.must(err)
	f.service.Publish(image.Diff(before, next), fromLog)
	f.image.Store(next)
}

// produce appends committed segments of one record each.
func (f *fixture) produce(segments, recordBytes int) {
	l, nowMs := f.replica.log, time.Now().UnixMilli()
	for range segments {
		_, err := l.AppendLeader(batch.AppendData(nil, 0, 0, nowMs, [][]byte{make([]byte, recordBytes)}), 0,
			storage.AppendOptions{Origin: producer.Client, NowMs: nowMs})
		f.must(errors.Join(err, l.Roll(nowMs)))
		l.SetHighWatermark(l.LogEnd())
	}
}

// addSegment records the start and the end of a copy by this broker, without uploading anything.
func (f *fixture) addSegment(s core.Segment) {
	s.State, s.Broker, s.EventMs = core.CopyStarted, 1, time.Now().UnixMilli()
	f.must(f.catalog.Append(f.Context(), core.Record{Type: core.SegmentAdded, Partition: orders, Segment: s}))
	s.State = core.CopyFinished
	f.must(f.catalog.Append(f.Context(), core.Record{Type: core.SegmentUpdated, Partition: orders, Segment: s}))
}

// expect waits, and then checks that the catalog and the bucket hold exactly the given number of segments, all finished.
func (f *fixture) expect(wait time.Duration, segments int) {
	f.Helper()
	time.Sleep(wait)
	synctest.Wait()
	var known, finished, objects int
	f.catalog.View(orders, func(c *core.Catalog) {
		known, finished = c.Len(), c.Usage(core.LogOf(f.replica.log.Tiering().Layout())).RemoteSegments
	})
	for o, err := range f.store.List(f.Context(), "") {
		if f.must(err); !strings.Contains(o.Key, "kvorum/probe/") {
			objects++
		}
	}
	if known != segments || finished != segments || objects != 3*segments {
		f.Fatalf("the catalog has %d segments, %d of them finished, and the bucket has %d objects; want %d segments", known, finished, objects, segments)
	}
}

// expectProblem checks that the service reports only the given kind of problem, or none if it is empty.
func (f *fixture) expectProblem(kind problem.Kind) (found problem.Problem) {
	f.Helper()
	all := append(f.service.Problems(), f.reader.Problems()...)
	if len(all) > 0 {
		found = all[0]
	}
	if len(all) > 1 || found.Kind != kind {
		f.Fatalf("the problems are %+v, want %q", all, kind)
	}
	return found
}

type testReplica struct {
	log   *storage.Log
	leads atomic.Bool
	peer  atomic.Pointer[core.Peer]
}

func (r *testReplica) KvorumReplicas() []kafka.BrokerID { return []kafka.BrokerID{1} }

func (r *testReplica) Peers(context.Context) []core.Peer {
	if peer := r.peer.Load(); peer != nil {
		return []core.Peer{*peer}
	}
	return nil
}

func (r *testReplica) Name() kafka.TopicPartition             { return orders.TopicPartition }
func (r *testReplica) TopicID() kafka.TopicID                 { return orders.TopicID }
func (r *testReplica) Log() *storage.Log                      { return r.log }
func (r *testReplica) LeaderEpoch() (kafka.LeaderEpoch, bool) { return 0, r.leads.Load() }
func (r *testReplica) AdvanceLogStart(_ kafka.LeaderEpoch, to kafka.Offset) error {
	return r.log.Deletions().AdvanceDurably(to)
}

// localCatalog is the catalog of the one partition in the tests.
type localCatalog struct {
	mu      sync.Mutex
	catalog core.Catalog
	records uint64
	// incomplete makes Sync fail. lost holds the states whose records are not committed.
	incomplete atomic.Bool
	// loading hides the catalog, as after a restart.
	loading atomic.Bool
	lost    sync.Map
	// rejecting makes Append fail.
	rejecting atomic.Bool
	// unread is another broker's record, which only Sync applies.
	unread atomic.Pointer[core.Record]
}

func (c *localCatalog) View(_ core.Partition, f func(*core.Catalog)) bool {
	if c.loading.Load() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	f(&c.catalog)
	return true
}

func (c *localCatalog) Version(core.Partition) uint64 {
	if c.loading.Load() {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.records + 1
}

func (c *localCatalog) Sync(ctx context.Context, _ core.Partition) error {
	if r := c.unread.Swap(nil); r != nil {
		return c.Append(ctx, *r)
	}
	if c.incomplete.Load() {
		return errors.New("records are missing")
	}
	return nil
}

func (c *localCatalog) Append(_ context.Context, records ...core.Record) error {
	if c.rejecting.Load() {
		return errors.New("the write is rejected")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range records {
		if _, lost := c.lost.LoadAndDelete(r.Segment.State); lost {
			return context.DeadlineExceeded
		}
		decoded, err := core.DecodeRecord(r.Append(nil))
		if err != nil {
			return err
		}
		_ = c.catalog.Apply(decoded) // The real catalog also drops the update of an unknown segment.
		c.records++
	}
	return nil
}

func (c *localCatalog) Partitions(kafka.PartitionID) (all []core.Partition) {
	c.View(orders, func(c *core.Catalog) {
		if c.Len() > 0 {
			all = append(all, orders)
		}
	})
	return all
}

// fault runs before each call to the store, and fails the call by returning an error.
type fault func(ctx context.Context, operation, key string) error

type faultyStore struct {
	bucket.Store
	fault atomic.Pointer[fault]
}

func (s *faultyStore) inject(f fault) { s.fault.Store(&f) }

func (s *faultyStore) before(ctx context.Context, operation, key string) error {
	if f := s.fault.Load(); f != nil && *f != nil {
		return (*f)(ctx, operation, key)
	}
	return nil
}

func (s *faultyStore) Put(ctx context.Context, key string, body io.Reader, size int64) error {
	if err := s.before(ctx, "put", key); err != nil {
		return err
	}
	return s.Store.Put(ctx, key, body, size)
}

func (s *faultyStore) Get(ctx context.Context, key string, position, length int64) (io.ReadCloser, error) {
	if err := s.before(ctx, "get", key); err != nil {
		return nil, err
	}
	return s.Store.Get(ctx, key, position, length)
}

func (s *faultyStore) Delete(ctx context.Context, key string) error {
	if err := s.before(ctx, "delete", key); err != nil {
		return err
	}
	return s.Store.Delete(ctx, key)
}
