package logdirs

import (
	"cmp"
	"fmt"
	"maps"

	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/kafka"
)

// Checkpoint returns the offset up to which this broker has compacted a partition, or NoOffset. It outlasts a change of the cleanup policy.
func (c *Cleaner) Checkpoint(p kafka.TopicPartition) kafka.Offset {
	if e := c.logs.entry(p); e != nil {
		return c.cleaned(e)
	}
	return kafka.NoOffset
}

// MarkDirty durably makes the next compaction of a log start at or before an offset.
func (c *Cleaner) MarkDirty(l *storage.Log, from kafka.Offset) error {
	e := c.logs.entryOfLog(l)
	if e == nil {
		return fmt.Errorf("%s: %w", l.Partition(), ErrNoLog)
	}
	return cmp.Or(c.setCleaned(e, max(min(c.cleaned(e), from), 0)), e.parent.offline())
}

// load sets the checkpoint that was read from a directory at startup.
func (c *Cleaner) load(dir *directory, offsets checkpoint.Offsets) { c.checkpoints[dir] = offsets }

// cleanedIn returns a copy of the checkpoint of a directory.
func (c *Cleaner) cleanedIn(dir *directory) checkpoint.Offsets {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return maps.Clone(c.checkpoints[dir])
}

// cleaned returns the cleaner checkpoint of a log, or NoOffset.
func (c *Cleaner) cleaned(e *logEntry) kafka.Offset {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if at, ok := c.checkpoints[e.parent][e.partition]; ok {
		return at
	}
	return kafka.NoOffset
}

// setCleaned durably records how far a log has been compacted. If the broker crashes before that, the cleaner compacts the log again with the same
// result, so only a caller that lowers the offset needs the error.
func (c *Cleaner) setCleaned(e *logEntry, at kafka.Offset) error {
	e.parent.writing.Lock()
	defer e.parent.writing.Unlock()
	c.mu.Lock()
	offsets := c.checkpoints[e.parent]
	offsets[e.partition] = at
	for p := range offsets { // Drop partitions that have been deleted since.
		if h := c.logs.entry(p); h == nil || h.parent != e.parent {
			delete(offsets, p)
		}
	}
	c.mu.Unlock()
	return c.save(e.parent)
}

// save writes the checkpoint of a directory. dir.writing must be held.
func (c *Cleaner) save(dir *directory) error {
	err := c.logs.writeOffsets(dir, checkpoint.Cleaner, c.cleanedIn(dir), true)
	c.diskError(dir, err)
	return err
}

// lowerCleaned lowers the cleaner checkpoint after a truncation, so that records appended from offset to are compacted.
func (c *Cleaner) lowerCleaned(e *logEntry, to kafka.Offset) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at, ok := c.checkpoints[e.parent][e.partition]; ok && at > to {
		c.checkpoints[e.parent][e.partition] = to
	}
}

// dropCleaned removes the cleaner checkpoint of a removed log, so that a new log with the same name does not inherit it.
func (c *Cleaner) dropCleaned(e *logEntry) {
	e.parent.writing.Lock()
	defer e.parent.writing.Unlock()
	c.mu.Lock()
	offsets := c.checkpoints[e.parent]
	_, had := offsets[e.partition]
	delete(offsets, e.partition)
	c.mu.Unlock()
	if had {
		_ = c.save(e.parent) // diskError has handled a failure.
	}
}
