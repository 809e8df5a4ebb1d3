package backup

import (
	"bytes"
	"context"
	"crypto/rsa"
	"errors"
	"io"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/bucket"
	"kvorum/broker/storage"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
)

var topicID = kafka.TopicID{1, 2, 3}

// flakyStore counts the uploads to a store, and rejects those after the first `allowed`.
type flakyStore struct {
	bucket.Store
	puts, allowed int
	// onPut is called during each upload, unless it is nil.
	onPut func()
}

func (s *flakyStore) Put(ctx context.Context, key string, body io.Reader, size int64) error {
	if s.puts >= s.allowed {
		return errors.New("the upload failed")
	}
	if s.puts++; s.onPut != nil {
		s.onPut()
	}
	return s.Store.Put(ctx, key, body, size)
}

// world is a bucket, a metadata image and one compacted log, which the test's brokers share.
type world struct {
	t      *testing.T
	store  *flakyStore
	image  *image.Image
	log    *storage.Log
	purged []kafka.TopicID
}

func newWorld(t *testing.T) *world {
	dir, err := bucket.OpenDirectory(t.TempDir())
	check(t, err)
	w := &world{t: t, store: &flakyStore{Store: dir, allowed: math.MaxInt}, image: image.Empty()}
	w.apply(&record.FeatureLevelRecord{Name: image.FeatureMetadataVersion, FeatureLevel: int16(image.MaxMetadataVersion)},
		&record.RegisterBrokerRecord{BrokerID: 1}, &record.RegisterBrokerRecord{BrokerID: 2}, &record.TopicRecord{Name: "settings", TopicID: topicID},
		&record.PartitionRecord{TopicID: topicID, Replicas: []kafka.BrokerID{1, 2}, ISR: []kafka.BrokerID{1, 2}, Leader: 1},
		&record.UserScramCredentialRecord{Name: "alice", Mechanism: 1, StoredKey: []byte("stored-key-of-alice")})
	w.openLog("settings", "compact")
	return w
}

func (w *world) openLog(topic, policy string) {
	l, err := storage.Open(storage.Options{
		Partition: kafka.TopicPartition{Topic: topic}, TopicID: topicID, Dir: w.t.TempDir(), Files: storage.NewFiles(vfs.Default, 16),
		Config: storage.NewLogConfig(config.Layers{}, map[string]string{"cleanup.policy": policy, "delete.retention.ms": "0"}),
	})
	check(w.t, err)
	w.t.Cleanup(func() { check(w.t, l.Close()) })
	w.log = l
}

func (w *world) apply(records ...record.Record) {
	d := image.NewDelta(w.image)
	for _, r := range records {
		check(w.t, d.Replay(r))
	}
	w.image = d.Apply(image.Position{Offset: w.image.At().Offset + 1})
}

// broker returns the service of a broker that believes that it leads the log in an epoch.
func (w *world) broker(id kafka.BrokerID, epoch kafka.LeaderEpoch, changes ...func(*Config)) *Service {
	im := w.image
	cfg := Config{
		Store: w.store, Prefix: "p/", ClusterID: "cluster", Self: id, Interval: time.Minute, Logger: slog.New(slog.DiscardHandler),
		Image: func() *image.Image { return im }, ConfirmedAt: time.Now, ConfirmImage: func(context.Context) error { return nil },
		ConfirmLocation: func(context.Context) error { return nil }, Throttle: func(context.Context, int) error { return nil },
		Unencrypted: func() config.Choice { return config.Allowed }, Purged: func() []kafka.TopicID { return w.purged },
		TopicConfig: func(string) storage.LogConfig { return w.log.Config() },
		Led: func() []Led {
			return []Led{{w.log, epoch, func() (kafka.Offset, error) { return w.log.HighWatermark(), nil }}}
		},
	}
	for _, change := range changes {
		change(&cfg)
	}
	return New(cfg)
}

// write commits a record at an offset. A gap before it is what compaction leaves.
func (w *world) write(at kafka.Offset, key string) {
	b := batch.NewBuilder(batch.Compression{})
	b.Add(1, []byte(key), []byte("value"))
	_, err := w.log.AppendFollower(b.AppendTo(nil, at, 0), 1)
	check(w.t, err)
	w.log.SetHighWatermark(at + 1)
}

func (w *world) objects() Objects {
	return Objects{Store: w.store, Root: format.Root("p/", "cluster"), DecryptWith: []*rsa.PrivateKey{testKey()}}
}

func (w *world) logObjects() (listed []format.LogObject) {
	all, err := w.objects().List(w.t.Context(), format.LogDir)
	check(w.t, err)
	for _, o := range all {
		parsed, _ := format.ParseLogObject(o.Key)
		listed = append(listed, parsed)
	}
	return listed
}

// latest returns the latest generation, after checking that it is complete and has the given keys.
func (w *world) latest(keys ...string) *format.Generation {
	w.t.Helper()
	listed, g := w.logObjects(), new(format.Generation)
	generations := slices.DeleteFunc(slices.Clone(listed), func(o format.LogObject) bool { return o.Kind != format.GenerationObject })
	check(w.t, w.objects().GetDocument(w.t.Context(), slices.MaxFunc(generations, format.LogObject.Compare).Name(), g))
	var got []string
	for _, c := range g.Chunks {
		data, err := w.objects().Get(w.t.Context(), g.ChunkObject(c).Name(), c.Bytes)
		check(w.t, err)
		for v := range batch.All(data) {
			for it := v.Records(); it.Next(); {
				got = append(got, string(it.Record().Key))
			}
		}
	}
	if !slices.Equal(got, keys) {
		w.t.Fatalf("the latest generation has the keys %q, want %q", got, keys)
	}
	return g
}

func (w *world) backUpLogs(s *Service) (puts int) {
	w.t.Helper()
	before := w.store.puts
	check(w.t, s.logs.round(w.t.Context()))
	return w.store.puts - before
}

func TestOnlyNewRecordsAreUploaded(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s := w.broker(1, 0)
	for i, key := range []string{"a", "b", "c", "d"} {
		w.write(kafka.Offset(i), key)
		if changed, unchanged := w.backUpLogs(s), w.backUpLogs(s); changed != 2 || unchanged != 0 {
			t.Errorf("got %d uploads after a change and %d without one, want 2 and 0", changed, unchanged)
		}
	}
	w.latest("a", "b", "c", "d")
	if n := len(w.logObjects()); n != 4+format.KeptGenerations {
		t.Errorf("the bucket has %d objects, want four chunks and the retained generations", n)
	}
	_, err := w.log.Deletions().DeleteRecordsTo(2)
	check(t, err)
	w.backUpLogs(s)
	g := w.latest("c", "d")

	check(t, w.objects().Delete(t.Context(), g.ChunkObject(g.Chunks[0]).Name()))
	w.write(4, "e")
	w.backUpLogs(s)
	w.latest("c", "d", "e")
}

func TestLogIsUploadedAgainIfATombstoneMayBeGone(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s := w.broker(1, 0)
	w.write(0, "a")
	w.backUpLogs(s)
	w.write(5, "b")
	w.backUpLogs(s)
	if g := w.latest("a", "b"); len(g.Chunks) != 1 {
		t.Errorf("the generation has %d chunks, want one with the whole log", len(g.Chunks))
	}
}

func TestFailuresAndDeposedLeadersLeaveTheLatestGenerationIntact(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	deposed := w.broker(1, 0)
	w.write(0, "a")
	w.backUpLogs(deposed)
	w.write(1, "b")
	for range 3 { // Each new process uploads the chunk and fails before the generation.
		w.store.allowed = w.store.puts + 1
		if err := w.broker(2, 1).logs.round(t.Context()); err == nil {
			t.Fatal("the round succeeded without its generation")
		}
		w.latest("a")
	}
	if n := len(w.logObjects()); n != 3 {
		t.Errorf("the bucket has %d objects, want a generation, its chunk and one abandoned chunk", n)
	}
	w.store.allowed = math.MaxInt
	w.backUpLogs(w.broker(2, 1))
	for i := range kafka.Offset(4) {
		w.write(2+i, "unseen")
		w.backUpLogs(deposed)
		w.latest("a", "b")
	}
}

func (w *world) latestMetadata() (*format.Metadata, []string) {
	w.t.Helper()
	names, err := MetadataNames(w.t.Context(), w.objects())
	check(w.t, err)
	m := new(format.Metadata)
	check(w.t, w.objects().GetDocument(w.t.Context(), names[0], m))
	return m, names
}

func TestSecretsAreEncryptedOrOmitted(t *testing.T) {
	t.Parallel()
	for _, key := range []*rsa.PublicKey{nil, &testKey().PublicKey} {
		w := newWorld(t)
		check(t, w.broker(1, 0, func(c *Config) { c.SecretsKey = key }).metadata.round(t.Context()))
		m, _ := w.latestMetadata()
		secret := []byte("stored-key-of-alice")
		if bytes.Contains(m.Records, secret) || !slices.Equal(m.SecretNames.Users, []string{"alice"}) || (len(m.Secrets) > 0) != (key != nil) {
			t.Fatalf("got the backup %+v", m)
		}
		if key == nil {
			continue
		}
		_, withoutKey := Open(SecretsName, m.Secrets, format.MaxObjectBytes, nil)
		if got, err := Open(SecretsName, m.Secrets, format.MaxObjectBytes, w.objects().DecryptWith); !errors.Is(withoutKey, ErrKey) || !bytes.Contains(got, secret) {
			t.Errorf("got %v without the key, and %q and %v with it", withoutKey, got, err)
		}
	}
}

func TestEverythingIsEncryptedIfSegmentsAre(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s := w.broker(1, 0, func(c *Config) { c.DataKey = testKey() })
	w.write(0, "a")
	w.backUpLogs(s)
	check(t, s.metadata.round(t.Context()))
	keyless := Objects{Store: w.store, Root: w.objects().Root}
	all, err := keyless.List(t.Context(), "")
	check(t, err)
	for _, o := range all {
		if _, err := keyless.Get(t.Context(), o.Key, format.MaxObjectBytes); !errors.Is(err, ErrKey) {
			t.Errorf("%s: got %v without the key", o.Key, err)
		}
	}
	w.latest("a")
}

func TestOneBrokerUploadsChangedMetadata(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	stale := w.broker(1, 0)
	first := w.broker(1, 0, func(c *Config) { c.Image = func() *image.Image { return w.image } })
	for i := range 5 {
		w.apply(&record.TopicRecord{Name: strings.Repeat("t", i+1), TopicID: kafka.TopicID{9, byte(i)}})
		check(t, first.metadata.round(t.Context()))
	}
	_, want := w.latestMetadata()
	w.apply(&record.NoOpRecord{})
	check(t, first.metadata.round(t.Context()))
	w.apply(&record.TopicRecord{Name: "unseen", TopicID: kafka.TopicID{8}})
	check(t, w.broker(2, 0).metadata.round(t.Context()))
	if _, got := w.latestMetadata(); !slices.Equal(got, want) || len(got) != keptMetadata {
		t.Errorf("got the backups %q, want the unchanged %q", got, want)
	}
	check(t, stale.metadata.round(t.Context()))
	if _, got := w.latestMetadata(); got[0] != want[0] {
		t.Errorf("a broker with an old image replaced %s with %s", want[0], got[0])
	}
	if w.broker(1, 0, func(c *Config) { c.ConfirmedAt = func() time.Time { return time.Time{} } }).metadata.round(t.Context()) == nil {
		t.Error("an unconfirmed image was backed up")
	}
}

func TestReportRetainsPartitionsThatMovedAway(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.write(0, "a")
	check(t, w.broker(1, 4).metadata.round(t.Context()))
	check(t, w.broker(1, 0, func(c *Config) { c.Led = func() []Led { return nil } }).metadata.round(t.Context()))
	var r format.Report
	check(t, w.objects().GetDocument(t.Context(), format.ReportName(1), &r))
	if len(r.Positions) != 1 || r.Positions[0].Epoch != 4 || r.Positions[0].End != 1 {
		t.Errorf("got the report %+v", r)
	}
}

func TestProblems(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s, other := w.broker(1, 0), w.broker(1, 0, func(c *Config) { c.ClusterID = "other/cluster" })
	expect := func(want ...problem.Kind) {
		t.Helper()
		kinds := map[problem.Kind]bool{}
		for _, p := range failures(s) {
			kinds[p.Kind] = true
		}
		if got := slices.Sorted(maps.Keys(kinds)); !slices.Equal(got, want) {
			t.Fatalf("got the problems %q, want %q", got, want)
		}
	}
	check(t, other.metadata.round(t.Context()))
	check(t, s.metadata.round(t.Context()))
	expect() // The other cluster may have been replaced by this one.
	s.record(&s.rounds[0], time.Now(), errors.New("failed"))
	expect(problem.BackupFailed)
	s.record(&s.rounds[0], time.Now().Add(-time.Hour), nil)
	expect(problem.BackupStale)
	if stats := s.Stats(); stats.Age < time.Hour || stats.Failures != 1 {
		t.Errorf("got %+v", stats)
	}
	s.record(&s.rounds[0], time.Now(), nil)
	for len(failures(s)) == 0 { // File times are coarse, so the first heartbeats may have the same time.
		check(t, other.metadata.round(t.Context()))
		check(t, s.metadata.round(t.Context()))
	}
	expect(problem.BucketPrefixShared)
}

func TestClusterThatWasFormattedAgainLeavesTheBackupIntact(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		topic   string
		records int // the length of the new metadata log
	}{"a shorter metadata log": {"orders", 0}, "a longer metadata log": {kafka.OffsetsTopic, 10}} {
		w := newWorld(t)
		w.apply(&record.TopicRecord{Name: c.topic, TopicID: kafka.TopicID{7}})
		w.write(0, "a")
		lost := w.broker(1, 0)
		w.backUpLogs(lost)
		check(t, lost.metadata.round(t.Context()))

		w.image, w.store.allowed = image.Empty(), w.store.puts
		w.apply(&record.RegisterBrokerRecord{BrokerID: 1}, &record.TopicRecord{Name: c.topic, TopicID: kafka.TopicID{8}})
		for range c.records {
			w.apply(&record.NoOpRecord{})
		}
		if err := w.broker(1, 0).metadata.round(t.Context()); !errors.Is(err, errPredecessor) {
			t.Errorf("%s: got %v, want %v", name, err, errPredecessor)
		}
		// A broker whose image is older than the backup cannot tell, so it neither writes nor fails.
		check(t, w.broker(1, 0, func(c *Config) { c.ConfirmedAt = func() time.Time { return time.Now().Add(-maxUnconfirmed / 2) } }).metadata.round(t.Context()))
	}
}

func TestShareStateIsBackedUpAlthoughItIsNotCompacted(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.openLog(kafka.ShareStateTopic, "delete")
	w.write(0, "a")
	if w.backUpLogs(w.broker(1, 0)) == 0 {
		t.Fatal("nothing was uploaded")
	}
	w.latest("a")
}

func TestTransactionThatEndsDuringTheUpload(t *testing.T) {
	t.Parallel()
	for _, sealed := range []bool{false, true} {
		w := newWorld(t)
		b := batch.NewBuilder(batch.Compression{})
		b.SetProducer(7, 0, 0, true)
		b.Add(1, []byte("a"), []byte("value"))
		_, err := w.log.AppendFollower(b.AppendTo(nil, 0, 0), 1)
		check(t, err)
		w.log.SetHighWatermark(1)
		if sealed {
			check(t, w.log.Roll(1))
		}
		w.store.onPut = sync.OnceFunc(func() {
			_, err := w.log.AppendFollower(batch.AppendEndTxn(nil, 1, 0, 1, batch.EndTxn{ProducerID: 7, Commit: true}), 1)
			check(t, err)
			w.log.SetHighWatermark(2)
		})
		w.backUpLogs(w.broker(1, 0))
		if !sealed {
			if g := w.latest("a"); !g.OpenTransactions {
				t.Errorf("got %+v, want an open transaction", g)
			}
		} else if g := w.latest("a", "\x00\x00\x00\x01"); g.OpenTransactions { // Compaction may already rely on the commit.
			t.Errorf("got %+v, want no open transaction", g)
		}
	}
}

func TestMissingObjectOfAnIdlePartitionIsReplaced(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s := w.broker(1, 0)
	w.write(0, "a")
	w.backUpLogs(s)
	w.backUpLogs(s)
	g := w.latest("a")
	check(t, w.objects().Delete(t.Context(), g.ChunkObject(g.Chunks[0]).Name()))
	s.logs.backups[g.Key].prunedAtMs -= sweepInterval.Milliseconds()
	w.backUpLogs(s)
	w.latest("a")
}

func TestNothingIsWrittenToAnotherLocation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.write(0, "a")
		s := w.broker(1, 0, func(c *Config) {
			c.ConfirmLocation = func(context.Context) error { return errors.New("different location") }
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		s.Run(ctx)
		if p := failures(s); w.store.puts != 0 || len(p) != 2 || !strings.Contains(p[0].Summary, "different location") {
			t.Errorf("got %d uploads and the problems %+v", w.store.puts, p)
		}
	})
}

func TestRecordsAreChargedBeforeTheirUpload(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.write(0, "a")
	charged := 0
	w.backUpLogs(w.broker(1, 0, func(c *Config) {
		c.Throttle = func(_ context.Context, bytes int) error {
			if w.store.puts == 0 {
				charged += bytes
			}
			return nil
		}
	}))
	if want := w.latest("a").Chunks[0].Bytes; charged != want {
		t.Errorf("%d bytes were charged, want %d", charged, want)
	}
}

func TestDeletionDuringTheBackupIsNoFailure(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.write(0, "a")
	w.write(1, "b")
	trimming := func() (kafka.Offset, error) {
		_, err := w.log.Deletions().DeleteRecordsTo(1)
		return w.log.HighWatermark(), err
	}
	w.backUpLogs(w.broker(1, 0, func(c *Config) { c.Led = func() []Led { return []Led{{w.log, 0, trimming}} } }))
	w.latest("b")
}
