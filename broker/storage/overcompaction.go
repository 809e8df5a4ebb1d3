package storage

import (
	"kvorum/broker/deletion"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// InheritCompaction durably records the compaction of the log from which records are about to be appended. committed is that log's high watermark. records
// may be empty, because a source that has nothing more can also reveal that this log is overcompacted.
func (l *Log) InheritCompaction(source deletion.Compaction, records []byte, committed kafka.Offset) error {
	if max(source.End, l.deletions.state.Load().Compaction.End) <= l.LogEnd() {
		return nil
	}
	l.appending.Lock()
	defer l.appending.Unlock()
	if err := l.check(); err != nil {
		return err
	}
	s, end := l.deletionState(), l.LogEnd()
	old := s.Compaction
	if old.Awaits(source, end) && lacksAwaited(old, end, records, committed) {
		s.Compaction = old.Truncate(s.Start, end, l.purgeSalt(l.options.NowMs))
	}
	if len(records) > 0 {
		s.Compaction = s.Copying(source, end)
	}
	if s.Compaction == old {
		return nil
	}
	if err := l.storeDeletions(s); err != nil {
		return l.fail(err)
	}
	return nil
}

// lacksAwaited reports whether a source that has these records after end either stops below c.End, or has a later leader's records there.
func lacksAwaited(c deletion.Compaction, end kafka.Offset, records []byte, committed kafka.Offset) bool {
	for v, err := range batch.All(records) {
		if err != nil { // The append reports the error.
			return false
		}
		if v.BaseOffset() < c.End && v.Epoch() > c.Epoch {
			return true
		}
		end = v.EndOffset()
	}
	return end == committed && end < c.End
}
