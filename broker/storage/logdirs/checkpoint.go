package logdirs

import (
	"fmt"
	"hash/maphash"
	"slices"

	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/kafka"
	"kvorum/internal/periodic"
)

var checkpointSeed = maphash.MakeSeed()

// checkpointAll writes the named checkpoint file in every online directory.
func (d *Dirs) checkpointAll(name string) {
	for dir := range d.online {
		if err := d.writeCheckpoint(dir, name, false); err != nil {
			d.diskError(dir, err)
			continue
		}
		periodic.Checkpoint.Done()
	}
}

// writeCheckpoint durably writes one checkpoint file of a directory. It skips the write if the content is unchanged, unless always is true.
func (d *Dirs) writeCheckpoint(dir *directory, name string, always bool) error {
	dir.writing.Lock()
	defer dir.writing.Unlock()
	sum := d.hashOffsets(dir, name)
	if was, ok := dir.offsetsHash[name]; ok && was == sum && !always {
		return nil
	}
	err := d.writeOffsets(dir, name, d.offsets(dir, name), always)
	if err == nil {
		dir.offsetsHash[name] = sum
	}
	return err
}

// hashOffsets returns an order-independent hash of the inputs of offsets, without sorting or building a map. Thousands of partitions are checked
// every few seconds, and usually nothing has changed.
func (d *Dirs) hashOffsets(dir *directory, name string) (sum uint64) {
	type placed struct {
		kafka.TopicPartition
		future bool
		at     kafka.Offset
	}
	for _, e := range slices.Collect(d.entries) {
		if e.parent == dir {
			sum += maphash.Comparable(checkpointSeed, placed{e.partition, e.future, e.offset(name)})
		}
	}
	return sum
}

// writeOffsets writes a checkpoint file. dir.writing must be held.
func (d *Dirs) writeOffsets(dir *directory, name string, offsets checkpoint.Offsets, always bool) error {
	content := offsets.Append(nil)
	sum := maphash.Bytes(checkpointSeed, content)
	if was, ok := dir.written[name]; ok && was == sum && !always {
		return nil
	}
	delete(dir.written, name)
	delete(dir.offsetsHash, name)
	if err := checkpoint.Write(d.o.FS, d.o.FS.PathJoin(dir.Path, name), content, dir.journal.File); err != nil {
		return err
	}
	dir.written[name] = sum
	return nil
}

// offsets returns the current content for a checkpoint file of a directory.
func (d *Dirs) offsets(dir *directory, name string) checkpoint.Offsets {
	if name == checkpoint.Cleaner {
		return d.Cleaner.cleanedIn(dir)
	}
	offsets := checkpoint.Offsets{}
	for _, e := range d.listAll(func(e *logEntry) bool { return e.parent == dir && !d.Moves.isRepairCopy(e) }) {
		if at := e.offset(name); at != kafka.NoOffset {
			offsets[e.partition] = at
		}
	}
	return offsets
}

// offset returns the partition's value for the named checkpoint, or NoOffset if it needs no entry. The value comes from the log if the log is open,
// and otherwise from the previous checkpoint.
func (e *logEntry) offset(name string) kafka.Offset {
	l := e.log.Load()
	switch name {
	case checkpoint.RecoveryPoint:
		if ceiling := e.ceiling.Load(); ceiling != nil {
			return *ceiling
		} else if l != nil {
			return l.RecoveryPoint()
		}
		return e.recovery
	case checkpoint.HighWatermark:
		if l != nil {
			return l.HighWatermark()
		}
		return e.high
	}
	// If the log starts at the base offset of its first segment, the file name already records the log start offset. A tiered log always has an
	// entry, as in Apache Kafka.
	if l == nil {
		if e.start > 0 || e.hasStart {
			return e.start
		}
		return kafka.NoOffset
	}
	if start := l.LogStart(); start > l.FirstSegmentBase() || !l.Tiering().IsLocal() {
		return start
	}
	return kafka.NoOffset
}

// lowerRecoveryPoint durably checkpoints a lower recovery point for one log. It must be called before the log's bytes are removed.
func (d *Dirs) lowerRecoveryPoint(e *logEntry, to kafka.Offset) error {
	if d.Moves.isRepairCopy(e) {
		return nil // The checkpoint entry belongs to the corrupt log.
	}
	dir := e.parent
	d.Cleaner.lowerCleaned(e, to)
	dir.writing.Lock()
	defer dir.writing.Unlock()
	offsets := d.offsets(dir, checkpoint.RecoveryPoint)
	offsets[e.partition] = min(to, max(offsets[e.partition], 0))
	return d.writeOffsets(dir, checkpoint.RecoveryPoint, offsets, false) // Concurrent truncations share one write.
}

// SaveHighWatermark writes the high watermark checkpoint of the directory that contains a partition.
func (d *Dirs) SaveHighWatermark(p kafka.TopicPartition) error {
	return d.saveCheckpoint(p, checkpoint.HighWatermark)
}

// saveCheckpoint writes the named checkpoint of the directory that contains a partition.
func (d *Dirs) saveCheckpoint(p kafka.TopicPartition, name string) error {
	e := d.entry(p)
	if e == nil {
		return fmt.Errorf("%s: %w", p, ErrNoLog)
	}
	if err := d.writeCheckpoint(e.parent, name, false); err != nil {
		return d.diskErrorf(e.parent, "write %s for %s: %w", name, p, err)
	}
	return nil
}
