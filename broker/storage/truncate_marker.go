package storage

import (
	"errors"
	"fmt"
	"slices"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/kafka"
	"kvorum/internal/textsum"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// A truncation must be durable before the follower fetches again, or a power loss could bring back a diverged
// branch that then wins an election. An fsync of the segment also writes all of its unflushed records, and producers
// would wait for that. So if there are many, the log instead writes a marker file that identifies the first removed
// batch. Recovery ends the log at that batch if it has reappeared. The next Flush deletes the marker.

const (
	truncationFile   = "kvorum-truncation"
	truncationFormat = "0\n%d %d\n" // version; base offset and leader epoch
	// maxSyncedOnTruncation is the amount of unflushed data up to which an fsync costs no more than a marker.
	maxSyncedOnTruncation = 1 << 20
)

// truncationMarker identifies the first batch that a truncation removed.
type truncationMarker struct {
	base  kafka.Offset
	epoch kafka.LeaderEpoch
}

// markerFor returns the marker for truncating a segment to an offset, or nil if the segment should be fsynced instead.
func (l *Log) markerFor(s *segment, to kafka.Offset) *truncationMarker {
	h, found, err := s.find(to)
	// Recovery does not truncate below the recovery point. An error is left to the truncation itself to handle.
	if err != nil || !found || h.Position-s.synced.Load() <= maxSyncedOnTruncation || l.RecoveryPoint() >= h.Base {
		return nil
	}
	return &truncationMarker{h.Base, h.Epoch}
}

// persistTruncation makes the truncation of the active segment durable, and the removal of producer snapshots with it.
func (l *Log) persistTruncation(m *truncationMarker) error {
	if m != nil {
		l.truncation.Store(m)
		err := vfs.Replace(l.fs(), l.at(truncationFile), textsum.Seal(fmt.Appendf(nil, truncationFormat, m.base, m.epoch), 1))
		if !vfs.Exhausted(err) {
			return err
		}
	}
	if err := l.active().log.Sync(); err != nil {
		return err
	}
	return vfs.SyncDir(l.fs(), l.dir)
}

// loadTruncationMarker reads the marker that a crash has left, if any.
func (l *Log) loadTruncationMarker(names []string) error {
	if !slices.Contains(names, truncationFile) {
		return nil
	}
	data, err := logfile.Read(l.fs(), l.at(truncationFile))
	if err != nil {
		return err
	}
	m := new(truncationMarker)
	if _, err = textsum.Check(data); err == nil {
		_, err = fmt.Sscanf(string(data), truncationFormat, &m.base, &m.epoch)
	}
	if err != nil {
		l.logger.Warn("ignoring a corrupt truncation marker", "file", l.at(truncationFile), "error", err)
		m.base = kafka.NoOffset // It matches no batch, and the next Flush deletes the file.
	}
	l.truncation.Store(m)
	return nil
}

// wasTruncated reports whether the marker identifies a batch.
func (l *Log) wasTruncated(base kafka.Offset, epoch kafka.LeaderEpoch) bool {
	m := l.truncation.Load()
	return m != nil && *m == truncationMarker{base, epoch}
}

// flushTruncation flushes the log if it has a marker, which removes the marker.
func (l *Log) flushTruncation() error {
	if l.truncation.Load() == nil {
		return nil
	}
	return l.Flush()
}

// admitTruncated removes the marker if the leader sends the marked batch again, because recovery would discard it.
func (l *Log) admitTruncated(v batch.View) error {
	if !l.wasTruncated(v.BaseOffset(), v.Epoch()) {
		return nil
	}
	return l.Flush()
}

// removeTruncationMarker is called with flushing held, once the truncation is durable without the marker.
func (l *Log) removeTruncationMarker() error {
	if l.truncation.Load() == nil {
		return nil
	}
	if err := l.fs().Remove(l.at(truncationFile)); err != nil && !errors.Is(err, errNotExist) {
		return err
	}
	if err := vfs.SyncDir(l.fs(), l.dir); err != nil {
		return err
	}
	l.truncation.Store(nil)
	return nil
}
