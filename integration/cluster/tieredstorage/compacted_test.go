//go:build processes

package tieredstorage

import (
	"slices"
	"strconv"

	"kvorum/integration/kit/tiering"
)

// formerlyCompacted enables tiering on a topic whose replica on the third broker was created after compaction, so that its leader epochs differ from
// those of the other replicas. Whichever replica copies the segments, all of them must delete their local copies, serve the records and expire them.
func (f *fixture) formerlyCompacted(name string, uploader ...int32) {
	topic := f.CreateTopic(name, map[string]string{"remote.storage.enable": "false", "min.cleanable.dirty.ratio": "0"}, first, second)
	var lastRemoved tiering.Record
	overwritten := func(n int) {
		topic.Key = func(uint64) string { return "overwritten" }
		topic.Produce(n)
		lastRemoved, topic.Records = topic.Records[len(topic.Records)-1], slices.Clone(topic.Records[:len(topic.Records)-n])
	}
	retained := func(n int) {
		topic.Key = func(serial uint64) string { return strconv.FormatUint(serial, 10) }
		topic.Produce(n)
	}
	// The first and the third leader epoch lose all of their records, and the others lose their first records.
	overwritten(segment)
	topic.Reassign(second, first)
	overwritten(10)
	retained(segment)
	topic.Reassign(first, second)
	overwritten(segment)
	topic.Reassign(second, first)
	overwritten(10)
	retained(10)
	topic.NextTimestampMs += 60_000
	retained(1)
	topic.NextTimestampMs -= 60_000
	newest := topic.Records[len(topic.Records)-1]
	topic.Key = func(uint64) string { return "overwritten" }
	topic.Produce(1)
	retained(2 * segment)
	f.SetConfigs(topic.Topic, map[string]string{"cleanup.policy": "compact"})
	for _, replicas := range [][]int32{{first, second}, {second, first}} { // Each replica compacts its own log.
		topic.Reassign(replicas...)
		topic.AwaitOffset(lastRemoved.TimestampMs, "be compacted", func(offset int64) bool { return offset > lastRemoved.Offset })
	}
	f.SetConfigs(topic.Topic, map[string]string{"cleanup.policy": "delete"})
	topic.Reassign(second, first, third)

	topic.Reassign(uploader...)
	f.SetConfigs(topic.Topic, map[string]string{"remote.storage.enable": "true"})
	topic.Produce(2 * segment)
	topic.AwaitTiered()
	for _, id := range uploader {
		f.awaitOnlyTail(id, topic)
	}
	for _, replicas := range [][]int32{{first, second, third}, {third, first, second}} {
		topic.Reassign(replicas...)
		f.wantOffset(topic, tiering.Earliest, 0)
		f.wantOffset(topic, 0, topic.Records[0].Offset)
		f.wantOffset(topic, tiering.MaxTimestamp, newest.Offset)
		topic.Verify(0)
	}
	f.SetConfigs(topic.Topic, map[string]string{"retention.bytes": "1"})
	topic.AwaitOffset(tiering.Earliest, "pass the compacted records", func(start int64) bool { return start > lastRemoved.Offset })
}

// bootstrapAfterCompaction starts a replica from the segments of an uploader whose first leader epoch begins after the log start offset. That epoch is 0
// if the first broker remains the leader, and otherwise 1.
func (f *fixture) bootstrapAfterCompaction(name string, replicas ...int32) {
	topic := f.CreateTopic(name, map[string]string{"remote.storage.enable": "false", "min.cleanable.dirty.ratio": "0"}, first, second)
	topic.Reassign(replicas...)
	topic.ProduceAndCompact(0, 20)
	topic.Reassign(third)
	f.SetConfigs(topic.Topic, map[string]string{"remote.storage.enable": "true"})
	topic.Produce(2 * segment)
	topic.AwaitTiered()
	topic.Reassign(first)
	topic.Verify(0)
}
