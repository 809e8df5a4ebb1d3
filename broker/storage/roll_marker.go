package storage

import (
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// A power loss can remove the end of a rolled segment and leave the next segment intact. Offsets cannot reveal that, because compaction also leaves gaps,
// even in a topic that is not compacted today. An fsync of the rolled segment would stall producers, so a roll instead records the log end offset
// in the manifest. Recovery ends the log at a segment that does not reach that offset. The next Flush deletes the marker, and compaction starts
// with a Flush.

// markRoll creates the marker for a segment that is about to be followed by a new one, or records its size if it is flushed already. Either is durable before
// the new segment exists. l.appending must be held.
func (l *Log) markRoll(old *segment) error {
	switch size := old.size.Load(); {
	case old.synced.Load() < size:
		l.rollMarkers.add(l.LogEnd())
	case size > 0 && l.LogEnd() <= l.gaps.SparseEnd(): // Otherwise, the gap would reveal missing batches.
		old.recorded = new(l.dir.manifest.SetSealedSize(old.base, size))
	default:
		return nil
	}
	if err := l.dir.commit(); !vfs.Exhausted(err) {
		return err
	}
	return old.log.Sync() // Retention must be able to roll a segment on a full disk.
}

// hasRollMarker reports whether a marker shows that the log had unflushed records at or after offset end and before the segment at base.
func (l *loader) hasRollMarker(end, base kafka.Offset) bool {
	return l.rollMarkers.any(end+1, base+1)
}

// dropRollMarkers removes the markers after offset end. The segments after end must have been durably removed. l.appending must be held.
func (l *Log) dropRollMarkers(end kafka.Offset) error {
	return l.rollMarkers.drop(func(at kafka.Offset) bool { return at > end })
}
