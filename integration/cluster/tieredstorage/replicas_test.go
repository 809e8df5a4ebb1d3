//go:build processes

package tieredstorage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/tiering"
)

// newReplicaCopiesTheTail adds a replica long after the first copies (KAFKA-16105). As the only replica, it must serve the whole history, including an
// aborted transaction, and keep a log start offset above zero.
func (f *fixture) newReplicaCopiesTheTail() {
	topic := f.CreateTopic("grown", nil, first)
	topic.Produce(segment)
	topic.Begin(segment).End(kgo.TryAbort)
	topic.Produce(2 * segment)
	local := topic.AwaitTiered()
	topic.DeleteRecords(10)

	// Without local retention, the new replica keeps everything that it fetches.
	f.SetConfigs(topic.Topic, map[string]string{"local.retention.bytes": "-2"})
	topic.Reassign(first, second)
	f.wantLocalStart(second, topic, local)
	topic.Reassign(second)
	f.wantOffset(topic, tiering.Earliest, 10)
	f.SetConfigs(topic.Topic, map[string]string{"local.retention.bytes": "1"})
	topic.Produce(2 * segment)
	topic.AwaitTiered()
	topic.Verify(10)
}

// newReplicaStartsAtLastTieredOffset checks that a new replica skips the segments that are both local and remote (KIP-1023).
func (f *fixture) newReplicaStartsAtLastTieredOffset() {
	f.SetBrokerConfigs(map[string]string{"follower.fetch.last.tiered.offset.enable": "true"})
	defer f.SetBrokerConfigs(map[string]string{"follower.fetch.last.tiered.offset.enable": "false"})
	topic := f.CreateTopic("overlapping", map[string]string{"local.retention.bytes": "-2"}, first)
	topic.Produce(3 * segment)
	pending := topic.AwaitOffset(tiering.EarliestPending, "reach the active segment", func(next int64) bool { return len(topic.From(next)) < segment })
	topic.Reassign(third, first)
	f.wantLocalStart(third, topic, pending)
	f.wantOffset(topic, tiering.Earliest, 0)
	topic.Verify(0)
}

// newReplicaHonorsLocalRetention checks that a new replica copies the records that are both local and remote by default. No record may be lost if tiering
// is disabled while that replica leads.
func (f *fixture) newReplicaHonorsLocalRetention() {
	topic := f.CreateTopic("complete", map[string]string{"local.retention.bytes": "-2"}, first)
	topic.Produce(3 * segment)
	topic.AwaitOffset(tiering.EarliestPending, "reach the active segment", func(next int64) bool { return len(topic.From(next)) < segment })
	topic.Reassign(third, first)
	f.SetConfigs(topic.Topic, map[string]string{"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"})
	f.AwaitSegments(f.store, topic.Topic, tiering.None)
	f.wantOffset(topic, tiering.Earliest, 0)
	topic.Verify(0)
}

// disableWithShortReplica disables tiering while the leader has all records on its disk and a follower has only the last ones (KIP-1023). No record may
// be lost when that follower later becomes the only replica.
func (f *fixture) disableWithShortReplica() {
	f.SetBrokerConfigs(map[string]string{"follower.fetch.last.tiered.offset.enable": "true"})
	defer f.SetBrokerConfigs(map[string]string{"follower.fetch.last.tiered.offset.enable": "false"})
	topic := f.CreateTopic("short", map[string]string{"local.retention.bytes": "-2"}, first)
	topic.Produce(3 * segment)
	pending := topic.AwaitOffset(tiering.EarliestPending, "reach the active segment", func(next int64) bool { return len(topic.From(next)) < segment })
	topic.Reassign(first, third)
	f.wantLocalStart(third, topic, pending)

	f.SetConfigs(topic.Topic, map[string]string{"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"})
	f.AwaitSegments(f.store, topic.Topic, tiering.None)
	f.Eventually("the follower to copy the earlier records", func(context.Context) error {
		if bases := f.localSegments(third, topic); len(bases) == 0 || bases[0] != 0 {
			return fmt.Errorf("it has the segments %v", bases)
		}
		return nil
	})
	topic.Reassign(third)
	f.wantOffset(topic, tiering.Earliest, 0)
	topic.Verify(0)
}

func (f *fixture) wantLocalStart(broker int32, topic *tiering.Topic, want int64) {
	f.t.Helper()
	if bases := f.localSegments(broker, topic); len(bases) == 0 || bases[0] != want {
		f.t.Errorf("broker %d has the segments %v, want the first at offset %d", broker, bases, want)
	}
}

// logDirectoryMove checks that reads, copies and local retention continue after the leader's replica has moved (KAFKA-16711).
func (f *fixture) logDirectoryMove() {
	topic, b := f.history("moved", 3, third), f.broker(third)
	topic.DeleteRecords(5)
	for _, target := range []string{otherDirectory(b), b.DataDir(), otherDirectory(b)} {
		f.Eventually("the replica to move to "+target, func(ctx context.Context) error {
			if _, err := os.Stat(filepath.Join(target, topic.String())); err == nil {
				return nil
			}
			responses, err := f.Admin().AlterBrokerReplicaLogDirs(ctx, third, kadm.AlterReplicaLogDirsReq{target: {topic.Topic: {0: {}}}})
			return errors.Join(errors.New("the target has no replica"), err, responses[topic.Topic][0].Err)
		})
		f.wantOffset(topic, tiering.Earliest, 5)
		topic.Produce(segment)
		topic.AwaitTiered()
	}
	topic.Verify(5)
}

// TestRestart checks that the log start offset does not become the local start offset at a restart (KAFKA-15351), and that fetches do not fail while the
// catalog loads.
func TestRestart(t *testing.T) {
	f := start(t, 1)
	topic, b := f.history("restarted", 3, first), f.broker(first)
	for _, stop := range []func(){func() { b.Stop(t) }, b.Kill} {
		stop()
		b.Start(t)
		topic.Verify(0)
		f.wantOffset(topic, tiering.Earliest, 0)
		topic.Produce(segment)
		topic.AwaitTiered()
	}
	topic.Verify(0)
	f.AwaitSegments(f.store, topic.Topic, nil)
}

// TestKillAfterDeleteRecords kills the only replica as soon as DeleteRecords has removed its first leader epoch. Apache Kafka 4.3.1 restarts with a log
// start offset below its first epoch.
func TestKillAfterDeleteRecords(t *testing.T) {
	f := start(t, 1)
	topic, b := f.history("trimmed", 2, first), f.broker(first)
	b.Stop(t)
	cluster.StartReady(f.t.Context(), f.t, b)
	topic.Produce(3 * segment)
	topic.AwaitTiered()

	const logStart = 2*segment + 10
	topic.DeleteRecords(logStart)
	b.Kill()
	cluster.StartReady(f.t.Context(), f.t, b)
	f.wantOffset(topic, tiering.Earliest, logStart)
	f.wantOffset(topic, 0, logStart)
	f.wantOffset(topic, topic.Records[logStart+segment].TimestampMs, logStart+segment)
	topic.Verify(logStart)
	f.AwaitSegments(f.store, topic.Topic, tiering.AtOrAfter(logStart))
}

// TestUncleanElection leaves two histories for the same offsets in the store. Both replicas must serve the second one, although the first leader has
// deleted its local copy of the offset where they diverge.
func TestUncleanElection(t *testing.T) {
	f := start(t, 3)
	topic := f.history("forked", 2, first, second)
	topic.Produce(10)
	common := len(topic.Records)
	f.broker(second).Stop(t)
	topic.AwaitISR(first)
	topic.Produce(3 * segment)
	topic.AwaitTiered()
	topic.Verify(0) // This fills the first leader's cache with the history that will be lost.

	f.broker(first).Stop(t)
	cluster.StartReady(f.t.Context(), f.t, f.broker(second))
	topic.Elect(kadm.ElectLiveReplica, second)
	topic.Records = topic.Records[:common]
	topic.Produce(4 * segment)
	topic.AwaitTiered()
	topic.Verify(0)
	f.wantOffset(topic, topic.Records[common+segment].TimestampMs, int64(common+segment))

	cluster.StartReady(f.t.Context(), f.t, f.broker(first))
	topic.Reassign(first, second)
	f.wantOffset(topic, tiering.Earliest, 0)
	topic.Verify(0)

	end := topic.Offset(tiering.Latest)
	topic.Produce(2 * segment)
	topic.DeleteRecords(end)
	f.AwaitSegments(f.store, topic.Topic, tiering.AtOrAfter(end))
}
