//go:build processes

package mixedcluster

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/integration/kit/tiering"
	"kvorum/internal/clock"
	"kvorum/internal/testkit/testtier"
)

// tieredLogStart is above zero, so that a new replica first gets OFFSET_OUT_OF_RANGE and must not take the leader's local start offset as its own.
const tieredLogStart = 10

// objectFormat is the way in which the brokers transform the segments that they copy.
type objectFormat struct{ compressed, encrypted bool }

// sharedStore is an Apache Kafka broker and a kvorum broker that use one remote store.
type sharedStore struct {
	*tiering.Client
	t              *testing.T
	store          *tiering.Store
	format         objectFormat
	apache, kvorum int32
}

// TestTieredStorage runs Apache Kafka with Aiven's plugin and kvorum on one store, with the same properties. The brokers restart for each object format.
func TestTieredStorage(t *testing.T) { shareStore(t, peer.V43, "") }

// TestTieredStorageWithKafka39 is TestTieredStorage with the release that a cluster runs after its migration from ZooKeeper.
func TestTieredStorageWithKafka39(t *testing.T) {
	testtier.Soak(t)
	shareStore(t, peer.V39, "3.9-IV0")
}

func shareStore(t *testing.T, version peer.Version, metadataVersion string) {
	kit, ctx, store := peer.Require(t, version), t.Context(), tiering.NewDirectory(t)
	quick := map[string]string{"transaction.state.log.num.partitions": "1", "log.cleaner.backoff.ms": "100"}
	properties := store.Properties(tiering.Prompt, tiering.SmallChunks, tiering.CatalogOn(2), tiering.PluginAt(kit.TieredStoragePlugin(t)), quick)
	controller := maps.Clone(properties)
	controller["broker.session.timeout.ms"] = "60000" // A busy machine must not move leaders.
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, ReleaseVersion: metadataVersion, Properties: controller})
	apache, kvorum := q.FormatBrokers(ctx, t, kit.StartDriver(t), properties, kit)[0], q.FormatKvorumBrokers(ctx, t, 1, properties)[0]
	brokers := []cluster.Server{kvorum, apache}

	for _, c := range []struct {
		name    string
		format  objectFormat
		changes map[string]string
	}{
		{"plain", objectFormat{}, nil},
		{"compressed", objectFormat{compressed: true}, map[string]string{"rsm.config.compression.enabled": "true"}},
		{"encrypted", objectFormat{compressed: true, encrypted: true}, encryptionProperties(t)},
	} {
		maps.Copy(apache.Properties, c.changes)
		apache.Configure(t)
		kvorum.AddProperties(t, c.changes)
		for _, b := range brokers {
			if b.Running() {
				b.Stop(t)
			}
			cluster.StartReady(ctx, t, b)
		}
		t.Run(c.name, func(t *testing.T) {
			s := &sharedStore{t: t, store: store, format: c.format, apache: apache.ID, kvorum: kvorum.ID}
			s.Client = tiering.Connect(t, []string{apache.Listener, kvorum.Client})
			s.handOver(s.CreateTopic(c.name, nil, s.apache))
			if c.changes == nil {
				s.serveEmptiedSegments()
			}
		})
	}
}

// serveEmptiedSegments lets Apache Kafka serve a topic that kvorum has uploaded after compaction had removed all records of some segments.
func (s *sharedStore) serveEmptiedSegments() {
	topic := s.CreateTopic("emptied", map[string]string{"remote.storage.enable": "false", "min.cleanable.dirty.ratio": "0"}, s.kvorum)
	topic.ProduceAndCompact(10, 4*tiering.SegmentRecords)
	s.SetConfigs(topic.Topic, map[string]string{"remote.storage.enable": "true"})
	topic.Produce(2 * tiering.SegmentRecords)
	topic.AwaitTiered()
	topic.Reassign(s.apache, s.kvorum)
	topic.Verify(0)
	want := topic.Records[20]
	if got := topic.Offset(want.TimestampMs); got != want.Offset {
		s.t.Errorf("a search by timestamp returns offset %d, want %d", got, want.Offset)
	}
}

// encryptionProperties generates a key pair and returns the configs that encrypt new segments with it.
func encryptionProperties(t *testing.T) map[string]string {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	private, privateErr := x509.MarshalPKCS8PrivateKey(key)
	public, publicErr := x509.MarshalPKIXPublicKey(&key.PublicKey)
	privateFile, publicFile := filepath.Join(t.TempDir(), "private.pem"), filepath.Join(t.TempDir(), "public.pem")
	err = errors.Join(privateErr, publicErr,
		os.WriteFile(privateFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o600),
		os.WriteFile(publicFile, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	return map[string]string{
		"rsm.config.encryption.enabled": "true", "rsm.config.encryption.key.pair.id": "main", "rsm.config.encryption.key.pairs": "main",
		"rsm.config.encryption.key.pairs.main.private.key.file": privateFile, "rsm.config.encryption.key.pairs.main.public.key.file": publicFile,
	}
}

// handOver moves a partition from Apache Kafka to kvorum and back. Each time, the new replica starts from the other implementation's segments and then
// serves them. Finally, each implementation deletes segments of the other.
func (s *sharedStore) handOver(topic *tiering.Topic) {
	topic.NextTimestampMs = time.Now().Add(30 * time.Minute).UnixMilli() // Otherwise a search by time would find a transaction marker first.
	topic.Produce(tiering.SegmentRecords)
	topic.DeleteRecords(tieredLogStart)
	stopWatching := s.watchLogStart(topic)
	defer stopWatching()
	var ends []int64
	for _, move := range [][2]int32{{s.apache, s.kvorum}, {s.kvorum, s.apache}} {
		from, to := move[0], move[1]
		topic.Begin(tiering.SegmentRecords).End(kgo.TryAbort)
		topic.Begin(10).End(kgo.TryCommit)
		topic.Produce(tiering.SegmentRecords)
		ends = append(ends, topic.AwaitTiered())
		s.wantCopies(topic, from)
		s.underLoad(topic, func() {
			topic.Reassign(from, to)
			topic.Reassign(to, from)
			topic.Reassign(from, to)
			topic.Reassign(to)
		})
		topic.Verify(tieredLogStart)
		for _, r := range []tiering.Record{topic.Records[2*tieredLogStart], topic.From(ends[len(ends)-1] - 5)[0]} {
			if got := topic.Offset(r.TimestampMs); got != r.Offset {
				s.t.Errorf("broker %d finds offset %d for the timestamp of offset %d", to, got, r.Offset)
			}
		}
	}
	stopWatching()

	topic.Reassign(s.kvorum, s.apache)
	topic.DeleteRecords(ends[0])
	s.AwaitSegments(s.store, topic.Topic, tiering.AtOrAfter(ends[0]))
	topic.Reassign(s.apache, s.kvorum)
	topic.Verify(ends[0])
	topic.DeleteRecords(ends[1])
	s.AwaitSegments(s.store, topic.Topic, tiering.AtOrAfter(ends[1]))
	topic.Verify(ends[1])
}

// underLoad produces to the topic while change runs.
func (s *sharedStore) underLoad(topic *tiering.Topic, change func()) {
	defer s.repeat(func(context.Context) error { return topic.TryProduce(2) })()
	change()
}

// watchLogStart checks the leader's log start offset until the returned function is called.
func (s *sharedStore) watchLogStart(topic *tiering.Topic) (stop func()) {
	return s.repeat(func(ctx context.Context) error {
		if start, err := topic.ListOffset(ctx, tiering.Earliest); err == nil && start.Offset != tieredLogStart {
			return fmt.Errorf("the log start offset jumped from %d to %d", tieredLogStart, start.Offset)
		}
		return nil // Requests fail during elections.
	})
}

// repeat runs an action in the background until it fails the test or the returned function is called.
func (s *sharedStore) repeat(action func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for clock.Sleep(ctx, 20*time.Millisecond) {
			if err := action(ctx); err != nil {
				s.t.Error(err)
				return
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// wantCopies checks that a broker has copied a segment, and that it used the configured format.
func (s *sharedStore) wantCopies(topic *tiering.Topic, broker int32) {
	s.t.Helper()
	segments := s.AwaitSegments(s.store, topic.Topic, nil)
	i := slices.IndexFunc(segments, func(c tiering.Segment) bool { return int32(c.Broker) == broker && c.State == core.CopyFinished })
	if i < 0 {
		s.t.Fatalf("broker %d has copied none of the segments %+v", broker, segments)
	}
	var manifest struct {
		Compression bool
		Encryption  map[string]string
	}
	text, err := os.ReadFile(filepath.Join(s.store.Root, segments[i].Key(object.ManifestObject)))
	if err = errors.Join(err, json.Unmarshal(text, &manifest)); err != nil {
		s.t.Fatal(err)
	}
	if got := (objectFormat{manifest.Compression, manifest.Encryption != nil}); got != s.format {
		s.t.Errorf("broker %d wrote the format %+v, want %+v", broker, got, s.format)
	}
}
