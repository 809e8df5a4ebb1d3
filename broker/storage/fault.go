package storage

import (
	"errors"
	"io"
	"slices"

	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/index"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// Fault classifies a storage error by its scope. FaultOf is the only classifier, and it decides whether a log or a log directory goes offline.
// docs/operate/corruption.md describes the classes.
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

// readFailed converts the error of a read at offset from into the error for the client. Only a disk failure takes the log offline, because one
// corrupt batch does not affect the others. l.appending must not be held.
func (l *Log) readFailed(err error, from kafka.Offset) error {
	if FaultOf(err) != CorruptionFault || errcode.CodeOf(err) != errcode.UnknownServerError {
		return l.searchFailed(err)
	}
	if errors.Is(err, batchscan.ErrLegacy) {
		l.logger.Warn("cannot read stored messages in a format older than v2", "partition", l.options.Partition.String(), "offset", int64(from), "error", err)
	} else {
		l.corruptions.confirm(err)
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

// confirm examines the batch that err refers to, unless it is known to be corrupt, and reports whether there is corruption. Log.appending must not be
// held.
func (cs *Corruptions) confirm(err error) bool {
	var where *batchscan.Error
	if !errors.As(err, &where) {
		return false
	}
	for _, s := range *cs.log.segments.Load() {
		if s.log.Name() != where.File {
			continue
		}
		if slices.ContainsFunc(s.corruptions(), func(c Corruption) bool { return c.Position == where.Position || errors.Is(err, c.Err) }) {
			return true
		}
		found, _ := cs.inspect(s, s.around(where.Position)) // The caller has an error already, and the next read repeats the examination.
		return found
	}
	return false
}
