package storage

import (
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// A truncation must be durable before the follower fetches again, or a power loss could bring back a diverged
// branch that then wins an election. An fsync of the segment also writes all of its unflushed records, and producers
// would wait for that. So if there are many, the log instead commits a marker to its manifest, which identifies the first
// removed batch. Recovery ends the log at that batch if it has reappeared. The next Flush deletes the marker.

// maxSyncedOnTruncation is the amount of unflushed data up to which an fsync costs no more than a marker.
const maxSyncedOnTruncation = 1 << 20

// wasTruncated reports whether the marker identifies a batch.
func (d *partitionDir) wasTruncated(base kafka.Offset, epoch kafka.LeaderEpoch) bool {
	return d.manifest.HasTruncated() && d.manifest.Truncated() == kafka.EpochOffset{Epoch: epoch, Offset: base}
}

// dropTruncationMarker durably removes the marker. The truncation must be durable without it. Log.flushing must be held.
func (d *partitionDir) dropTruncationMarker() error {
	if !d.manifest.HasTruncated() {
		return nil
	}
	d.manifest.DeleteTruncated()
	return d.commit()
}

// markerFor returns the marker for truncating a segment to an offset, or nil if the segment should be fsynced instead.
func (l *Log) markerFor(s *segment, to kafka.Offset) *kafka.EpochOffset {
	h, found, err := s.find(to)
	// Recovery does not truncate below the recovery point. An error is left to the truncation itself to handle.
	if err != nil || !found || h.Position-s.synced.Load() <= maxSyncedOnTruncation || l.RecoveryPoint() >= h.Base {
		return nil
	}
	return &kafka.EpochOffset{Epoch: h.Epoch, Offset: h.Base}
}

// persistTruncation makes the truncation of the active segment durable, and the removal of producer snapshots with it.
func (l *Log) persistTruncation(m *kafka.EpochOffset) (err error) {
	if m != nil {
		l.dir.manifest.SetTruncated(*m)
		err = l.dir.commit()
	}
	if m == nil || vfs.Exhausted(err) {
		err = l.active().log.Sync()
	}
	if err != nil {
		return err
	}
	return l.dir.Sync()
}

// flushTruncation flushes the log if it has a marker, which removes the marker.
func (l *Log) flushTruncation() error {
	if !l.dir.manifest.HasTruncated() {
		return nil
	}
	return l.Flush()
}

// admitTruncated removes the marker if the leader sends the marked batch again, because recovery would discard it.
func (l *Log) admitTruncated(v batch.View) error {
	if !l.dir.wasTruncated(v.BaseOffset(), v.Epoch()) {
		return nil
	}
	return l.Flush()
}
