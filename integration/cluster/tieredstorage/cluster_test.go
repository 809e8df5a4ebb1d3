//go:build processes

package tieredstorage

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/tiering"
)

// The broker IDs.
const (
	first int32 = 101 + iota
	second
	third
)

// segment is a number of records that fills a segment.
const segment = tiering.SegmentRecords

// fixture is a cluster of one controller and some brokers, and a test's client.
type fixture struct {
	*tiering.Client
	t       *testing.T
	quorum  *cluster.Quorum
	brokers []*cluster.Node
	store   *tiering.Store
}

// format starts the controller and formats the brokers.
func format(t *testing.T, brokers int, more map[string]string) *fixture {
	t.Helper()
	cluster.Binary(t)
	store := tiering.NewDirectory(t)
	properties := store.Properties(tiering.Prompt, tiering.SmallChunks, tiering.CatalogOn(brokers), more)
	controller := maps.Clone(properties)
	controller["broker.session.timeout.ms"] = "60000" // A busy machine must not move leaders.
	q := cluster.StartKvorum(t.Context(), t, cluster.Options{Size: 1, Properties: controller})
	return &fixture{t: t, quorum: q, store: store, brokers: q.FormatKvorumBrokers(t.Context(), t, brokers, properties)}
}

// run starts the brokers.
func (f *fixture) run() *fixture {
	f.t.Helper()
	f.quorum.RunKvorumBrokers(f.t.Context(), f.t, f.brokers)
	return f.in(f.t)
}

// start returns a running cluster. The test runs in parallel with others.
func start(t *testing.T, brokers int) *fixture {
	t.Helper()
	t.Parallel()
	return format(t, brokers, nil).run()
}

// in returns the same cluster with a client for another test.
func (f *fixture) in(t *testing.T) *fixture {
	other := *f
	other.t, other.Client = t, tiering.Connect(t, cluster.Bootstrap(f.brokers))
	return &other
}

func (f *fixture) broker(id int32) *cluster.Node { return f.brokers[id-first] }

// shell returns a shell with a profile for the cluster.
func (f *fixture) shell() *cluster.Shell {
	f.t.Helper()
	s := cluster.NewShell(f.t, cluster.Binary(f.t), nil, 9091)
	s.Must(f.t.Context(), "kvorum profile create test -b "+strings.Join(f.Bootstrap(), ","))
	return s
}

// history creates a topic, fills the given number of segments and waits until only the active segment is local.
func (f *fixture) history(name string, segments int, replicas ...int32) *tiering.Topic {
	f.t.Helper()
	topic := f.CreateTopic(name, nil, replicas...)
	topic.Produce(segments * segment)
	topic.AwaitTiered()
	return topic
}

// localSegments returns the base offsets of a replica's segment files, in any of the broker's log directories.
func (f *fixture) localSegments(broker int32, topic *tiering.Topic) (bases []int64) {
	f.t.Helper()
	files, err := filepath.Glob(filepath.Join(f.broker(broker).DataDir()+"*", topic.String(), "*.log"))
	f.NoError(err)
	for _, file := range files {
		base, err := strconv.ParseInt(strings.TrimSuffix(filepath.Base(file), ".log"), 10, 64)
		f.NoError(err)
		bases = append(bases, base)
	}
	return bases
}

// awaitOnlyTail waits until a replica has deleted its first segment and all other sealed segments that the leader has copied.
func (f *fixture) awaitOnlyTail(broker int32, topic *tiering.Topic) {
	f.t.Helper()
	f.Eventually(fmt.Sprintf("broker %d to delete its copied segments", broker), func(context.Context) error {
		if bases := f.localSegments(broker, topic); len(bases) == 0 || len(bases) > 2 || bases[0] == 0 {
			return fmt.Errorf("it has the segments %v", bases)
		}
		return nil
	})
}

// wantOffset checks the result of a ListOffsets request.
func (f *fixture) wantOffset(topic *tiering.Topic, timestamp, want int64) {
	f.t.Helper()
	if got := topic.Offset(timestamp); got != want {
		f.t.Errorf("ListOffsets for timestamp %d of %s: got offset %d, want %d", timestamp, topic, got, want)
	}
}

// hide renames a file or directory until the returned function is called.
func (f *fixture) hide(path string) (restore func()) {
	f.t.Helper()
	hidden := filepath.Join(f.t.TempDir(), "hidden")
	f.NoError(os.Rename(path, hidden))
	return func() { f.NoError(os.Rename(hidden, path)) }
}

// TestStories runs the stories that can share a cluster. Each broker has its own rack and two log directories.
func TestStories(t *testing.T) {
	t.Parallel()
	f := format(t, 3, map[string]string{
		"replica.selector.class":               "org.apache.kafka.common.replica.RackAwareReplicaSelector",
		"transaction.state.log.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1", "log.cleaner.backoff.ms": "100",
	})
	for _, b := range f.brokers {
		if err := os.RemoveAll(b.DataDir()); err != nil {
			t.Fatal(err)
		}
		b.Properties["broker.rack"], b.Properties["log.dirs"] = rack(b.ID), b.DataDir()+","+otherDirectory(b)
		b.Format(t.Context(), t, f.quorum.ClusterID)
	}
	f = f.run()
	// The first story needs the default broker configs, and the next ones change them, so they finish before the others start.
	t.Run("NewReplicaHonorsLocalRetention", func(t *testing.T) { f.in(t).newReplicaHonorsLocalRetention() })
	t.Run("NewReplicaStartsAtLastTieredOffset", func(t *testing.T) { f.in(t).newReplicaStartsAtLastTieredOffset() })
	t.Run("DisableWithShortReplica", func(t *testing.T) { f.in(t).disableWithShortReplica() })
	t.Run("QuietTopicIsCopied", func(t *testing.T) { f.in(t).quietTopicIsCopied() })
	for name, story := range map[string]func(*fixture){
		"CopyAndRead":             (*fixture).copyAndRead,
		"CopyLag":                 (*fixture).copyLag,
		"ReadCommitted":           (*fixture).readCommitted,
		"FollowerFetch":           (*fixture).followerFetch,
		"ShareGroup":              (*fixture).shareGroup,
		"ListOffsets":             (*fixture).listOffsets,
		"ReadsDuringDeletion":     (*fixture).readsDuringDeletion,
		"RetentionBytes":          (*fixture).retentionBytes,
		"RetentionTime":           (*fixture).retentionTime,
		"NewReplicaCopiesTheTail": (*fixture).newReplicaCopiesTheTail,
		"LogDirectoryMove":        (*fixture).logDirectoryMove,
		"DisableCopying":          (*fixture).disableCopying,
		"DisableAndEnable":        (*fixture).disableAndEnable,
		"CompactedOldUploader":    func(f *fixture) { f.formerlyCompacted("compacted-old", first, second, third) },
		"CompactedNewUploader":    func(f *fixture) { f.formerlyCompacted("compacted-new", third, first, second) },
		"CompactedBootstrap":      func(f *fixture) { f.bootstrapAfterCompaction("compacted-epoch-0", first, second) },
		"CompactedLaterEpoch":     func(f *fixture) { f.bootstrapAfterCompaction("compacted-epoch-1", second, first) },
		"DeleteAndRestoreTopic":   (*fixture).deleteAndRestoreTopic,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			story(f.in(t))
		})
	}
}

func rack(broker int32) string { return fmt.Sprint("rack-", broker) }

func otherDirectory(b *cluster.Node) string { return b.DataDir() + "-other" }
