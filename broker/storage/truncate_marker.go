package storage

import (
	"fmt"
	"slices"
	"sync/atomic"

	"kvorum/broker/internal/textsum"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// A truncation must be durable before the follower fetches again, or a power loss could bring back a diverged
// branch that then wins an election. An fsync of the segment also writes all of its unflushed records, and producers
// would wait for that. So if there are many, the log instead writes a marker file that identifies the first removed
// batch. Recovery ends the log at that batch if it has reappeared. The next Flush deletes the marker.

const (
	truncationFormat = "0\n%d %d\n" // version; base offset and leader epoch
	// maxSyncedOnTruncation is the amount of unflushed data up to which an fsync costs no more than a marker.
	maxSyncedOnTruncation = 1 << 20
)

// truncatedBatch identifies the first batch that a truncation removed.
type truncatedBatch struct {
	base  kafka.Offset
	epoch kafka.LeaderEpoch
}

// truncationMarker owns the marker file.
type truncationMarker struct {
	dir *partitionDir
	// batch is not nil while the file may exist. It changes only with Log.flushing held.
	batch atomic.Pointer[truncatedBatch]
}

// exists reports whether the file may exist.
func (m *truncationMarker) exists() bool { return m.batch.Load() != nil }

// identifies reports whether the marker identifies a batch.
func (m *truncationMarker) identifies(base kafka.Offset, epoch kafka.LeaderEpoch) bool {
	b := m.batch.Load()
	return b != nil && *b == truncatedBatch{base, epoch}
}

// store durably writes the marker.
func (m *truncationMarker) store(b *truncatedBatch) error {
	m.batch.Store(b)
	return m.dir.Replace(sidecar.TruncationMarker, textsum.Seal(fmt.Appendf(nil, truncationFormat, b.base, b.epoch), 1))
}

// load reads the marker that a crash has left, if names contains it.
func (m *truncationMarker) load(names []string) error {
	if !slices.Contains(names, sidecar.TruncationMarker.Name) {
		return nil
	}
	data, err := m.dir.Read(sidecar.TruncationMarker)
	if err != nil {
		return err
	}
	b := new(truncatedBatch)
	if _, err = textsum.Check(data); err == nil {
		_, err = fmt.Sscanf(string(data), truncationFormat, &b.base, &b.epoch)
	}
	if err != nil {
		m.dir.logger.Warn("ignoring a corrupt truncation marker", "file", m.dir.At(sidecar.TruncationMarker.Name), "error", err)
		b.base = kafka.NoOffset // It matches no batch, and the next Flush deletes the file.
	}
	m.batch.Store(b)
	return nil
}

// remove durably removes the marker. The truncation must be durable without it.
func (m *truncationMarker) remove() error {
	if !m.exists() {
		return nil
	}
	if err := m.dir.RemoveDurably(sidecar.TruncationMarker.Name); err != nil {
		return err
	}
	m.batch.Store(nil)
	return nil
}

// markerFor returns the marker for truncating a segment to an offset, or nil if the segment should be fsynced instead.
func (l *Log) markerFor(s *segment, to kafka.Offset) *truncatedBatch {
	h, found, err := s.find(to)
	// Recovery does not truncate below the recovery point. An error is left to the truncation itself to handle.
	if err != nil || !found || h.Position-s.synced.Load() <= maxSyncedOnTruncation || l.RecoveryPoint() >= h.Base {
		return nil
	}
	return &truncatedBatch{h.Base, h.Epoch}
}

// persistTruncation makes the truncation of the active segment durable, and the removal of producer snapshots with it.
func (l *Log) persistTruncation(m *truncatedBatch) error {
	if m != nil {
		if err := l.truncation.store(m); !vfs.Exhausted(err) {
			return err
		}
	}
	if err := l.active().log.Sync(); err != nil {
		return err
	}
	return l.dir.Sync()
}

// flushTruncation flushes the log if it has a marker, which removes the marker.
func (l *Log) flushTruncation() error {
	if !l.truncation.exists() {
		return nil
	}
	return l.Flush()
}

// admitTruncated removes the marker if the leader sends the marked batch again, because recovery would discard it.
func (l *Log) admitTruncated(v batch.View) error {
	if !l.truncation.identifies(v.BaseOffset(), v.Epoch()) {
		return nil
	}
	return l.Flush()
}
