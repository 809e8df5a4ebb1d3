package storage

import (
	"errors"
	"slices"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// A power loss can remove the end of a rolled segment and leave the next segment intact. Offsets cannot reveal that, because compaction also leaves gaps,
// even in a topic that is not compacted today. An fsync of the rolled segment would stall producers, so a roll instead creates an empty file whose name
// holds the log end offset. Recovery ends the log at a segment that does not reach that offset. The next Flush deletes the marker, and compaction starts
// with a Flush.

// rollMarkerSuffix ends in .deleted so that Apache Kafka and earlier releases remove the file before they truncate or compact the log.
const rollMarkerSuffix = ".rolled" + logfile.Deleted

// markRoll creates the marker for a segment that is about to be followed by a new one. The marker is durable before the new segment exists.
// l.appending must be held.
func (l *Log) markRoll(old *segment) error {
	if old.synced.Load() >= old.size.Load() {
		return nil
	}
	end := l.LogEnd()
	if err := logfile.Write(l.fs(), l.at(logfile.Name(end, rollMarkerSuffix)), nil); err != nil {
		return err
	}
	l.rollMarkers = append(l.rollMarkers, end)
	return l.syncNames()
}

// hasRollMarker reports whether a marker shows that the log had unflushed records at or after offset end and before the segment at base.
func (l *Log) hasRollMarker(end, base kafka.Offset) bool {
	return slices.ContainsFunc(l.rollMarkers, func(at kafka.Offset) bool { return end < at && at <= base })
}

// dropRollMarkers removes the markers after offset end. The segments after end must have been durably removed. l.appending must be held.
func (l *Log) dropRollMarkers(end kafka.Offset) error {
	keep, _ := slices.BinarySearch(l.rollMarkers, end+1)
	stale := l.rollMarkers[keep:]
	l.rollMarkers = l.rollMarkers[:keep:keep]
	return l.removeRollMarkers(stale)
}

// removeRollMarkers durably removes marker files. A marker that reappeared would make recovery mistake a later gap for a loss.
func (l *Log) removeRollMarkers(offsets []kafka.Offset) error {
	if len(offsets) == 0 {
		return nil
	}
	for _, at := range offsets {
		if err := l.fs().Remove(l.at(logfile.Name(at, rollMarkerSuffix))); err != nil && !errors.Is(err, errNotExist) {
			return err
		}
	}
	return vfs.SyncDir(l.fs(), l.dir)
}
