package strays

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"kvorum/broker/replica"
	"kvorum/broker/storage/logdirs"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/replay"
	"kvorum/protocol/batch"
	"kvorum/snapshot"
	"kvorum/snapshot/loader"
)

// readBytes is how much of the metadata log is read at a time.
const readBytes = 1 << 20

// History is the node's committed metadata log. A quorum recovery starts a new log, so every record in it belongs to the current cluster.
type History struct {
	Log loader.Log
	// SnapshotDir contains the log's snapshots.
	SnapshotDir string
}

// deletedTopic is a topic whose deletion is in the metadata log.
type deletedTopic struct {
	partitions map[kafka.PartitionID]*logdirs.RetainedLog
	at         time.Time // when the record was found
}

// newDeletedTopic describes a topic from the image before its deletion.
func newDeletedTopic(before *image.Image, t *image.Topic) *deletedTopic {
	d := &deletedTopic{map[kafka.PartitionID]*logdirs.RetainedLog{}, time.Now()}
	for id, p := range t.Partitions() {
		d.partitions[id] = replica.RetainedInfo(before, t, id, p)
	}
	return d
}

// deletions finds the records that deleted topics. It reads each part of the log once for each topic.
type deletions struct {
	history History
	// searched has the offset up to which the log has been searched for each topic, and found the latest deletion before that offset.
	searched map[kafka.TopicID]kafka.Offset
	found    map[kafka.TopicID]*deletedTopic
}

// find brings found up to date for the wanted topics and the records below end, and forgets all other topics.
func (d *deletions) find(wanted map[kafka.TopicID]bool, end kafka.Offset) error {
	maps.DeleteFunc(d.searched, func(id kafka.TopicID, _ kafka.Offset) bool { return !wanted[id] })
	maps.DeleteFunc(d.found, func(id kafka.TopicID, _ *deletedTopic) bool { return !wanted[id] })
	if len(wanted) == 0 {
		return nil
	}
	if d.found == nil {
		d.searched, d.found = map[kafka.TopicID]kafka.Offset{}, map[kafka.TopicID]*deletedTopic{}
	}
	from, start := end, d.history.Log.LogStart()
	for id := range wanted {
		if d.searched[id] < start { // The records in between may have restored the topic.
			delete(d.found, id)
		}
		from = min(from, max(d.searched[id], start))
	}
	latest := map[kafka.TopicID]kafka.Offset{} // the base offset of the batch
	err := d.history.eachBatch(from, end, func(v batch.View) error {
		ids, err := removedIn(v)
		for _, id := range ids {
			if wanted[id] && v.BaseOffset() >= d.searched[id] {
				latest[id] = v.BaseOffset()
				delete(d.found, id)
			}
		}
		return err
	})
	if err == nil && len(latest) > 0 {
		err = d.describe(latest)
	}
	if err != nil {
		return fmt.Errorf("search the metadata log for deleted topics: %w", err)
	}
	for id := range wanted {
		d.searched[id] = end
	}
	return nil
}

// removedIn returns the topics that a batch deletes.
func removedIn(v batch.View) (ids []kafka.TopicID, _ error) {
	if v.Control() {
		return nil, nil
	}
	it := v.MetadataRecords()
	for it.Next() {
		if record.KeyOf(it.Value()) != record.KeyRemoveTopic {
			continue
		}
		m, err := record.Decode(it.Value())
		if err != nil {
			return nil, err
		}
		ids = append(ids, m.Record.(*record.RemoveTopicRecord).TopicID)
	}
	return ids, it.Err()
}

// describe replays the log through the batches that delete topics, and adds the last state of those topics to found. The replay also verifies the
// checksums, and ignores the records of a metadata transaction, which may have been aborted.
func (d *deletions) describe(batches map[kafka.TopicID]kafka.Offset) error {
	removals := map[kafka.Offset][]kafka.TopicID{}
	for id, at := range batches {
		removals[at] = append(removals[at], id)
	}
	offsets := slices.Sorted(maps.Keys(removals))
	r, err := d.history.replayerBefore(offsets[0])
	if err != nil {
		return err
	}
	for _, at := range offsets {
		if at < r.NextOffset() {
			continue // No snapshot precedes the record.
		}
		if err := d.history.replayTo(r, at); err != nil {
			return err
		}
		before := r.Image()
		if err := d.history.replayTo(r, at+1); err != nil {
			return err
		}
		for _, id := range removals[at] {
			if t := before.Topic(id); t != nil && r.Image().Topic(id) == nil {
				d.found[id] = newDeletedTopic(before, t)
			}
		}
	}
	return nil
}

// eachBatch calls visit for the batches that contain the offsets from from up to end.
func (h History) eachBatch(from, end kafka.Offset, visit func(batch.View) error) error {
	for from < end {
		data, err := h.Log.Read(from, readBytes)
		if err != nil {
			return err
		}
		if len(data) == 0 {
			return fmt.Errorf("the log ends at offset %d, before offset %d", from, end)
		}
		for v, err := range batch.All(data) {
			if err != nil || v.BaseOffset() >= end {
				return err
			}
			if err := visit(v); err != nil {
				return err
			}
			from = v.EndOffset()
		}
	}
	return nil
}

// replayTo feeds r the batches that start below end.
func (h History) replayTo(r *replay.Replayer, end kafka.Offset) error {
	var pending []byte // Each call of Feed builds an image, so it gets many batches.
	feed := func() error {
		_, err := r.Feed(pending)
		pending = pending[:0]
		return err
	}
	err := h.eachBatch(r.NextOffset(), end, func(v batch.View) error {
		if pending = append(pending, v...); len(pending) < readBytes {
			return nil
		}
		return feed()
	})
	if err != nil {
		return err
	}
	return feed()
}

// replayerBefore returns a replayer that the log can continue. It starts from the latest snapshot before an offset if there is one, and otherwise as early
// as possible.
func (h History) replayerBefore(at kafka.Offset) (*replay.Replayer, error) {
	entries, err := os.ReadDir(h.SnapshotDir)
	if err != nil {
		return nil, err
	}
	r, start := replay.New(nil), h.Log.LogStart()
	var best *kafka.EpochOffset
	for _, e := range entries { // in the order of their offsets
		if id, ok := snapshot.ParseName(e.Name()); ok && id.Offset >= start && (id.Offset <= at || best == nil && start > 0) {
			best = &id
		}
	}
	if best == nil {
		return r, nil
	}
	file, err := snapshot.OpenFile(vfs.Default, filepath.Join(h.SnapshotDir, snapshot.Name(*best)))
	if err != nil {
		return nil, err
	}
	s, err := loader.ReadSnapshot(*best, file)
	if err = errors.Join(err, file.Close()); err != nil {
		return nil, err
	}
	r.Load(s)
	return r, nil
}
