package storage

import (
	"errors"
	"io"
	"path/filepath"

	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/index"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// Fault classifies a storage error by its scope. FaultOf is the only classifier, and it decides whether a log or a log directory goes offline.
// docs/operate/repair.md shows the classes as a table.
type Fault int8

const (
	// DiskFault means that a read or a write failed in the operating system. The log directory goes offline.
	DiskFault Fault = iota
	// ExhaustionFault means that disk space or file descriptors ran out. The condition is temporary.
	ExhaustionFault
	// CorruptionFault means that a file of a partition is corrupt or missing. It affects only the corrupt part of that partition.
	CorruptionFault
	// LimitFault means that the data is intact but exceeds a size limit. The client receives an error.
	LimitFault
)

// FaultOf classifies an error from Open, Log.Err or Options.Failed.
func FaultOf(err error) Fault {
	switch {
	case vfs.SyncFailed(err):
		return DiskFault
	case vfs.Exhausted(err):
		return ExhaustionFault
	case errors.Is(err, batch.ErrTooLarge):
		return LimitFault
	case batchscan.IsCorrupt(err), errors.Is(err, index.ErrCorrupt), errors.Is(err, checkpoint.ErrCorrupt), errors.Is(err, producer.ErrCorrupt),
		errors.Is(err, errNotExist), errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return CorruptionFault
	default:
		return DiskFault
	}
}

// Corruption describes a corrupt location in the files of a partition.
type Corruption struct {
	Partition kafka.TopicPartition
	// File and Position locate the start of the corrupt batch, and Segment is the base offset of its segment. If the corrupt file is not a segment,
	// there is no position.
	File     string
	Position int64
	Segment  kafka.Offset
	// From is at or before the first unreadable record. The log is intact below it.
	From kafka.Offset
	Err  error
}

// Corruption returns the corruption in the first segment that has been found corrupt since the log was opened, or nil if there is none.
func (l *Log) Corruption() *Corruption {
	for _, s := range *l.segments.Load() {
		if d := s.corruption.Load(); d != nil {
			return d
		}
	}
	return nil
}

// recordCorruption records and logs corruption. Only the first corruption of each segment is reported, because every read would repeat it. The log is
// known to be intact below offset from.
func (l *Log) recordCorruption(s *segment, cause error, from kafka.Offset) {
	if errors.Is(cause, batch.ErrMagic) { // Messages in an old format may well be intact.
		l.logger.Warn("cannot read stored messages in a format older than v2", "partition", l.options.Partition.String(),
			"offset", int64(from), "error", cause)
		return
	}
	d := CorruptionOf(l.options.Partition, cause, from)
	if s.corruption.CompareAndSwap(nil, d) {
		l.logger.Error("found corrupt records; run `kvorum storage verify` for details", "partition", d.Partition.String(),
			"segment", int64(d.Segment), "position", d.Position, "offset", int64(from), "error", cause)
		if l.options.NeedsRepair != nil {
			l.options.NeedsRepair()
		}
	}
}

// CorruptionOf returns the corrupt location that an error refers to.
func CorruptionOf(p kafka.TopicPartition, cause error, from kafka.Offset) *Corruption {
	d := &Corruption{Partition: p, From: from, Segment: kafka.NoOffset, Err: cause}
	var where *batchscan.Error
	if errors.As(cause, &where) {
		d.File, d.Position = where.File, where.Position
		if base, _, ok := logfile.Parse(filepath.Base(where.File)); ok {
			d.Segment = base
		}
	}
	return d
}

// readFailed converts the error of a read at offset from into the error for the client. Only a disk failure takes the log offline, because one
// corrupt batch does not affect the others. l.appending must not be held.
func (l *Log) readFailed(err error, from kafka.Offset) error {
	if FaultOf(err) != CorruptionFault {
		return l.searchFailed(err)
	}
	l.appending.Lock()
	defer l.appending.Unlock()
	if s := l.confirmCorruption(err); s != nil {
		l.recordCorruption(s, err, from)
	}
	return wireError(err)
}

// searchFailed is like readFailed for callers that hold l.appending and record corruption themselves.
func (l *Log) searchFailed(err error) error {
	if err == nil || errcode.CodeOf(err) != errcode.UnknownServerError {
		return err
	}
	switch FaultOf(err) {
	case CorruptionFault, LimitFault:
		return wireError(err)
	case ExhaustionFault:
		if vfs.NoDescriptors(err) { // Nothing was modified, and the next read may get a file descriptor.
			l.logger.Error("read failed: out of file descriptors", "partition", l.options.Partition.String(), "error", err)
			return errcode.KafkaStorageError.Err()
		}
	}
	return l.fail(err)
}

// confirmCorruption rereads the batch that err refers to, and returns its segment if the batch is still corrupt. A read that raced with a truncation
// may only have hit the new end of the file. l.appending must be held.
func (l *Log) confirmCorruption(err error) *segment {
	var where *batchscan.Error
	if !errors.As(err, &where) {
		return nil
	}
	for _, s := range *l.segments.Load() {
		size := s.size.Load()
		if s.log.Name() != where.File || where.Position >= size {
			continue
		}
		f, err := s.log.Acquire()
		if err != nil {
			return nil
		}
		defer s.log.Release()
		w := batchscan.Headers(f, where.File)
		defer w.Release()
		if _, err = w.Next(where.Position, size); batchscan.IsCorrupt(err) {
			return s
		}
		return nil
	}
	return nil
}
