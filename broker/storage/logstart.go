package storage

import (
	"fmt"

	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// A tiered log never derives its log start offset from its first segment, because that would hide its remote records. It records the offset in the name
// of an empty file, the start file (docs/internals/formats/partition-directory.md), which also marks the log as tiered if the config is out of date.
//
// The start file is durable before the first segment moves past the log start offset, and before leader epochs are removed.

// LocalStart returns the first offset that can be read from this log's segments. The records from LogStart up to it are in remote storage.
func (l *Log) LocalStart() kafka.Offset { return max(l.LogStart(), l.FirstSegmentBase()) }

// ActiveBase returns the base offset of the active segment. It acquires no lock.
func (l *Log) ActiveBase() kafka.Offset { return l.active().base }

// MayBeTiered reports whether the config or the files show that the log may have records in remote storage. The log start offset of such a log does
// not follow its first segment.
func (l *Log) MayBeTiered() bool {
	return l.config.Load().usesRemote() || l.looksTiered()
}

// looksTiered is like MayBeTiered, but ignores the config.
func (l *Log) looksTiered() bool { return l.savedStart() != kafka.NoOffset || l.presumedTiered.Load() }

// savedStart returns the offset in the name of the start file, or NoOffset if the log has none.
func (l *Log) savedStart() kafka.Offset { return kafka.Offset(l.startFile.Load()) }

// AdvanceStartDurably is like DeleteRecordsTo, but first flushes the records below the offset. A tiered log also gets its start file, even if the log start
// offset does not change. It does no I/O if all that is already durable.
func (l *Log) AdvanceStartDurably(to kafka.Offset) error {
	if l.RecoveryPoint() < max(to, l.LogStart()) { // A log that ends before its start offset counts as lost.
		if err := l.Flush(); err != nil {
			return err
		}
	}
	_, err := l.deleteRecords(to, l.MayBeTiered())
	return err
}

// saveStart makes the start file durably record an offset. Only the first call needs disk space. l.appending must be held.
func (l *Log) saveStart(start kafka.Offset) error {
	var from string
	switch old := l.savedStart(); old {
	case start:
		return nil
	case kafka.NoOffset:
	default:
		from = sidecar.StartFile.At(old)
	}
	err := l.dir.Rename(from, sidecar.StartFile.At(start))
	if err == nil {
		err = l.dir.Sync()
	}
	if err != nil {
		return fmt.Errorf("save log start offset %d of %s: %w", start, l.options.Partition, err)
	}
	l.startFile.Store(int64(start))
	return l.storeBesideStartFile()
}

// saveStartIfTiered calls saveStart if the log may be tiered.
func (l *Log) saveStartIfTiered(start kafka.Offset) error {
	if !l.MayBeTiered() {
		return nil
	}
	return l.saveStart(start)
}

// findStartFile finds the start file in a directory listing. If a crash has left both names of a rename, the lower offset applies.
func (l *Log) findStartFile(names []string) error {
	found := sidecar.StartFile.Offsets(names)
	if len(found) == 0 {
		return nil
	}
	l.startFile.Store(int64(found[0]))
	for _, at := range found[1:] {
		if err := l.dir.FS.Remove(l.dir.At(sidecar.StartFile.At(at))); err != nil {
			return err
		}
	}
	return nil
}

// errMoved returns the error for a read of an offset that is only in remote storage.
func (l *Log) errMoved(at kafka.Offset) error {
	return errcode.New(errcode.OffsetMovedToTieredStorage, "offset %d of %s is in remote storage; the local log starts at offset %d",
		at, l.options.Partition, l.LocalStart())
}
