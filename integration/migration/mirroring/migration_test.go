//go:build processes

package mirroring

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/tiering"
	"kvorum/internal/testkit/testtier"
)

// The topics of a migration.
const (
	eventsTopic   = "events"   // has an idempotent load and a consumer group
	paymentsTopic = "payments" // has a transactional load and colliding producer IDs
	profilesTopic = "profiles" // was compacted before the migration
	sessionsTopic = "sessions" // is compacted during the migration
	archiveTopic  = "archive"  // is mostly in the source's remote storage
)

// migration moves all kinds of topics, a consumer group and a Kafka Streams application to another cluster, while producers write to the source.
type migration struct {
	link
	t       *testing.T
	group   *group
	streams *wordCount
	load    *load
	// compacted holds the batches of profilesTopic as the source's first leaders serve them. Each replica sets a tombstone's delete horizon itself, so
	// a later leader has other bytes.
	compacted []partitionLog
}

// TestMigration is the short form of the other migrations. The source has one broker, and only the destination has a node killed.
func TestMigration(t *testing.T) {
	m := newMigration(t, startSecuredSource(t, 1), startReference(t, "destination", nil))
	m.grantWhatThePreflightLists()
	m.create(m.pattern())
	m.startLoad()
	m.survive(m.destination, m.destination.leader(paymentsTopic, 0))
	m.finish()
}

func TestMigrationFromZooKeeperMode(t *testing.T) {
	testtier.Soak(t)
	newMigration(t, startZooKeeperSource(t), startReference(t, "destination", nil)).runWithKills()
}

func TestMigrationFromSecuredKafka(t *testing.T) {
	testtier.Soak(t)
	m := newMigration(t, startSecuredSource(t, 2), startReference(t, "destination", nil))
	m.grantWhatThePreflightLists()
	m.runWithKills()
}

// TestMigrationFromKvorum has a destination with dedicated controllers.
func TestMigrationFromKvorum(t *testing.T) {
	testtier.Soak(t)
	destination := deploy(t, "destination", cluster.FormatSixProcesses(t.Context(), t, cluster.Binary(t)), nil)
	m := newMigration(t, startKvorumSource(t, sourceProperties(t, 3)), destination)
	m.createFlags = "--replicas 3"
	m.grantWhatThePreflightLists()
	m.runWithKills()
}

// newMigration fills the source's topics.
func newMigration(t *testing.T, source, destination *site) *migration {
	m := &migration{link: link{name: "migration", source: source, destination: destination}, t: t, group: newGroup("billing", eventsTopic)}
	m.logStatusOnFailure()
	source.createTopic(eventsTopic, loadedPartitions+1, nil)
	for _, codec := range codecs {
		source.write(eventsTopic, 20, kgo.ProducerBatchCompression(codec))
	}
	m.group.consume(source)
	source.createTopic(paymentsTopic, loadedPartitions+1, nil)
	source.end(source.begin(paymentsTopic), kgo.TryAbort)
	source.createTopic(sessionsTopic, loadedPartitions, map[string]string{"cleanup.policy": "compact", "segment.ms": "1000"})
	m.fillCompacted()
	m.fillTiered()
	if source.zooKeeper == nil {
		m.startShareGroups()
	}
	return m
}

// fillCompacted creates a topic with gaps, rewritten batches and a tombstone. Its keys end up unique, so further compaction changes nothing.
func (m *migration) fillCompacted() {
	s := m.source
	s.createTopic(profilesTopic, loadedPartitions, map[string]string{"cleanup.policy": "compact", "segment.ms": "50", "min.cleanable.dirty.ratio": "0"})
	for range 4 {
		s.produce(s.client, newRecords(profilesTopic, loadKeys/2-1)...)
	}
	s.produce(s.client, &kgo.Record{Topic: profilesTopic, Key: []byte("0")})
	s.Eventually("the compaction of "+profilesTopic, func(ctx context.Context) error {
		seen := map[string]bool{}
		for _, r := range slices.Concat(s.readUntil(s.appendSentinels(profilesTopic, loadedPartitions))...) { // The sentinels roll the active segments.
			key := fmt.Sprint(r.Partition, " ", string(r.Key))
			if seen[key] {
				return fmt.Errorf("the partition and key %s occur twice", key)
			}
			seen[key] = true
		}
		return nil
	})
	m.compacted = s.logs(profilesTopic)
}

// fillTiered creates a topic whose first segments are only in remote storage.
func (m *migration) fillTiered() {
	s := m.source
	s.createTopic(archiveTopic, 1, map[string]string{
		"remote.storage.enable": "true", "segment.bytes": fmt.Sprint(tiering.SegmentBytes), "local.retention.bytes": "1",
	})
	producer := s.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for i := range 3 * tiering.SegmentRecords {
		s.produce(producer, &kgo.Record{Topic: archiveTopic, Value: slices.Repeat([]byte{byte(i)}, tiering.RecordBytes)})
	}
	s.Eventually("the local segments of "+archiveTopic+" to be deleted", func(ctx context.Context) error {
		starts, err := s.Admin().ListLocalLogStartOffsets(ctx, archiveTopic)
		if start := starts[archiveTopic][0]; err == nil && start.Offset < tiering.SegmentRecords {
			return errors.Join(fmt.Errorf("the local log starts at offset %d", start.Offset), start.Err)
		}
		return err
	})
}

func (m *migration) pattern() string {
	return strings.Join([]string{eventsTopic, paymentsTopic, profilesTopic, sessionsTopic, archiveTopic, jobsTopic, wordCountTopics}, "|")
}

// grantWhatThePreflightLists gives the mirror's principal a consumer's ACLs, and then the only other ACL that it needs.
func (m *migration) grantWhatThePreflightLists() {
	m.source.allowConsuming()
	m.destination.Eventually("the preflight to list a missing permission", func(ctx context.Context) error {
		out, status := m.run(ctx, "create", m.selecting(m.pattern()))
		if status != statusProblem || !strings.Contains(out, "DESCRIBE_CONFIGS") {
			return fmt.Errorf("exit status %d:\n%s", status, out)
		}
		return nil
	})
	m.source.allowDescribingConfigs()
}

// startLoad starts the producers at the source, and checks that a producer cannot write to the destination.
func (m *migration) startLoad() {
	m.destination.awaitLogs(profilesTopic, m.compacted, checkIdentical)
	m.load = m.source.newLoad().idempotent(eventsTopic).idempotent(sessionsTopic).transactional(paymentsTopic).transactional(paymentsTopic)
	m.awaitProgress()
	writer := m.destination.NewClient()
	err := writer.ProduceSync(m.destination.context(), &kgo.Record{Topic: eventsTopic}).FirstErr()
	if rejection := (*kerr.Error)(nil); !errors.As(err, &rejection) || rejection.Retriable {
		m.t.Fatalf("a write to a mirror topic returns %v, want an error that is not retriable", err)
	}
}

func (m *migration) awaitProgress() {
	m.t.Helper()
	awaitProgress(m.source, m.destination, eventsTopic)
	awaitProgress(m.source, m.destination, paymentsTopic)
}

// survive kills a broker, and checks that the mirror continues without it and after its return.
func (m *migration) survive(s *site, victim cluster.Server) {
	m.t.Helper()
	m.t.Logf("killing %s of the %s", victim, s.name)
	victim.Kill()
	m.awaitProgress()
	s.recover()
	m.awaitProgress()
}

// runWithKills adds kills on both sides, and an application that starts after the mirror and crashes before the promotion.
func (m *migration) runWithKills() {
	m.create(m.pattern())
	m.streams = newWordCount(m.source)
	m.streams.start(m.source)
	m.streams.feed(m.source)
	m.streams.awaitCounts(m.source)
	m.startLoad()
	for _, victim := range m.destination.brokers {
		m.streams.feed(m.source)
		m.survive(m.destination, victim)
	}
	m.streams.feed(m.source)
	m.survive(m.source, m.source.brokers[len(m.source.brokers)-1]) // The first broker may be the only controller.
	m.group.consume(m.source)

	m.t.Log("killing all brokers of both clusters")
	cluster.Kill(slices.Concat(m.source.brokers, m.destination.brokers)...)
	m.destination.recover()
	m.source.recover()
	m.awaitProgress()

	m.streams.awaitCounts(m.source)
	m.streams.awaitUncommittedOutput(m.source)
	m.streams.running.Kill()
	m.streams.feed(m.source)
	m.streams.awaitLeft(m.source)
	m.finish()

	m.streams.start(m.destination)
	m.streams.feed(m.destination)
	m.streams.awaitCounts(m.destination)
	m.streams.running.Stop()
}

// finish promotes the mirror and compares the clusters.
func (m *migration) finish() {
	collisions := prepareCollisions(m.source, m.destination, paymentsTopic)
	open := m.source.begin(paymentsTopic)
	m.load.stop()
	m.destination.Eventually("the promotion to be refused", func(ctx context.Context) error { // On a busy machine, the timeout can end the first check.
		out, status := m.run(ctx, "promote", "--yes", "--timeout 2s")
		if status == 0 {
			m.t.Fatalf("the mirror was promoted with an open transaction:\n%s", out)
		}
		if status != statusProblem {
			return fmt.Errorf("exit status %d:\n%s", status, out)
		}
		return nil
	})
	m.source.end(open, kgo.TryCommit)
	m.group.consume(m.source) // Only the promotion's own synchronization is certain to copy this commit.
	m.repeat("promote", "--yes")

	m.destination.awaitLogs(profilesTopic, m.compacted, checkPromoted)
	topics := []string{eventsTopic, paymentsTopic, archiveTopic}
	if m.streams != nil {
		topics = append(topics, linesTopic, countsTopic, changelogTopic)
	}
	for _, topic := range topics {
		m.destination.awaitLogs(topic, m.source.logs(topic), checkPromoted)
	}
	m.expect(0, "verify", m.credentials())
	m.compareLatestValues()
	m.group.consume(m.destination)
	if m.source.zooKeeper == nil {
		m.continueShareGroups()
	}
	collisions.check()
}

// compareLatestValues compares the topic that the clusters compact independently.
func (m *migration) compareLatestValues() {
	latest := func(s *site) map[string]*kgo.Record {
		values := map[string]*kgo.Record{}
		for _, r := range slices.Concat(s.readUntil(s.appendSentinels(sessionsTopic, loadedPartitions))...) {
			values[fmt.Sprint(r.Partition, " ", string(r.Key))] = r
		}
		return values
	}
	if want, got := latest(m.source), latest(m.destination); len(want) == 0 || !maps.EqualFunc(got, want, sameRecord) {
		m.t.Errorf("the latest records of the %d keys of %s differ from the source, which has %d keys", len(got), sessionsTopic, len(want))
	}
}
