package storage

import (
	"fmt"
	"slices"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// hasFlushedRecords reports whether a log that is being opened has records that were flushed, which has also written the leader epoch checkpoint.
func (l *Log) hasFlushedRecords(all []*segment) bool {
	flushed := max(l.options.RecoveryPoint, l.options.Cleaned)
	return slices.ContainsFunc(all, func(s *segment) bool { return s.size.Load() > 0 && (l.options.Clean || s.base < flushed) })
}

// rebuildEpochs derives the leader epochs of a log that is being opened from its batch headers, in place of a lost checkpoint file. Unlike recovery, it
// removes nothing. An epoch that follows a gap or corrupt bytes may really start earlier, so it raises LateEpochStart.
func (l *Log) rebuildEpochs(all []*segment) error {
	l.logger.Warn("rebuilding the leader epoch checkpoint from the local batches", "partition", l.options.Partition.String())
	l.epochSum, l.newEpochs = 0, true
	var end kafka.Offset
	for i, s := range all {
		if i == 0 {
			end = s.base
		}
		var err error
		if end, err = l.rebuildEpochsOf(s, end); err != nil {
			return fmt.Errorf("rebuild the leader epochs from %s: %w", s.log.Name(), err)
		}
	}
	return nil
}

// rebuildEpochsOf adds the epochs of one segment. It takes and returns the end offset of the last readable batch.
func (l *Log) rebuildEpochsOf(s *segment, end kafka.Offset) (kafka.Offset, error) {
	f, err := s.log.Acquire()
	if err != nil {
		return 0, err
	}
	defer s.log.Release()
	w := batchscan.Headers(f, s.log.Name())
	defer w.Release()
	for position, size := int64(0), s.size.Load(); position < size; {
		h, err := w.Next(position, size)
		if batchscan.IsCorrupt(err) || err == nil && h.Base < end {
			break
		}
		if err != nil {
			return 0, err
		}
		if state := l.deletionState(); h.Base > max(end, state.LateEpochStart) && h.Epoch > l.LatestEpoch() {
			state.LateEpochStart = h.Base
			l.deletions.state.Store(&state)
		}
		l.assign(h.Epoch, h.Base)
		position, end = h.End(), h.Last+1
	}
	return end, nil
}

// storeLateEpochStart makes the LateEpochStart of a log that has been loaded durable. rebuildEpochs may have raised it, and a power loss may have taken the
// batch that started late.
func (l *Log) storeLateEpochStart() error {
	s := l.deletionState().LimitLateEpochStart(l.LogEnd())
	l.deletions.state.Store(&s)
	if s.LateEpochStart != l.deletions.file.state.LateEpochStart {
		if err := l.saveDeletions(s); err != nil && !vfs.Exhausted(err) {
			return err
		}
	}
	return l.syncDeletions()
}
