package storage

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// fault classifies a storage error by its scope. faultOf is the only classifier, and it decides whether a log or a log directory goes offline.
// docs/operate/repair.md shows the classes as a table.
type fault int8

const (
	// diskFault means that a read or a write failed in the operating system. The log directory goes offline.
	diskFault fault = iota
	// exhaustionFault means that disk space or file descriptors ran out. The condition is temporary.
	exhaustionFault
	// corruptionFault means that a file of a partition is corrupt or missing. It affects only the corrupt part of that partition.
	corruptionFault
	// limitFault means that the data is intact but exceeds a size limit. The client receives an error.
	limitFault
)

func faultOf(err error) fault {
	switch {
	case isExhausted(err):
		return exhaustionFault
	case errors.Is(err, batch.ErrTooLarge):
		return limitFault
	case isCorrupt(err), errors.Is(err, errIndex), errors.Is(err, checkpoint.ErrCorrupt), errors.Is(err, producer.ErrCorrupt),
		errors.Is(err, errNotExist), errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return corruptionFault
	default:
		return diskFault
	}
}

// isCorrupt reports whether err means that stored bytes are not a valid batch.
func isCorrupt(err error) bool {
	return errors.Is(err, batch.ErrCorrupt) || errors.Is(err, batch.ErrShort) || errors.Is(err, batch.ErrMagic)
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

// batchError describes an invalid batch in a file.
type batchError struct {
	kind     error // batch.ErrCorrupt, ErrShort or ErrMagic
	file     string
	position int64
	what     string
}

func (e *batchError) Error() string {
	return fmt.Sprintf("%v: the batch at position %d of %s has %s", e.kind, e.position, e.file, e.what)
}

func (e *batchError) Unwrap() error { return e.kind }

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
	d := corruptionOf(l.options.Partition, cause, from)
	if s.corruption.CompareAndSwap(nil, d) {
		l.logger.Error("found corrupt records; run `kvorum storage verify` for details", "partition", d.Partition.String(),
			"segment", int64(d.Segment), "position", d.Position, "offset", int64(from), "error", cause)
		if l.options.OnCorruption != nil {
			l.options.OnCorruption()
		}
	}
}

// corruptionOf returns the corrupt location that an error refers to.
func corruptionOf(p kafka.TopicPartition, cause error, from kafka.Offset) *Corruption {
	d := &Corruption{Partition: p, From: from, Segment: kafka.NoOffset, Err: cause}
	var where *batchError
	if errors.As(cause, &where) {
		d.File, d.Position = where.file, where.position
		if base, _, ok := parseName(filepath.Base(where.file)); ok {
			d.Segment = base
		}
	}
	return d
}

// readFailed converts the error of a read at offset from into the error for the client. Only a disk failure takes the log offline, because one
// corrupt batch does not affect the others. l.appending must not be held.
func (l *Log) readFailed(err error, from kafka.Offset) error {
	if faultOf(err) != corruptionFault {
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
	switch faultOf(err) {
	case corruptionFault, limitFault:
		return wireError(err)
	case exhaustionFault:
		if isOutOfFDs(err) { // Nothing was modified, and the next read may get a file descriptor.
			l.logger.Error("read failed: out of file descriptors", "partition", l.options.Partition.String(), "error", err)
			return errcode.KafkaStorageError.Err()
		}
	}
	return l.fail(err)
}

// confirmCorruption rereads the batch that err refers to, and returns its segment if the batch is still corrupt. A read that raced with a truncation
// may only have hit the new end of the file. l.appending must be held.
func (l *Log) confirmCorruption(err error) *segment {
	var where *batchError
	if !errors.As(err, &where) {
		return nil
	}
	for _, s := range *l.segments.Load() {
		size := s.size.Load()
		if s.log.name() != where.file || where.position >= size {
			continue
		}
		f, err := s.log.acquire()
		if err != nil {
			return nil
		}
		defer s.log.release()
		w := walk(f, where.file)
		defer w.done()
		if _, err = w.next(where.position, size); isCorrupt(err) {
			return s
		}
		return nil
	}
	return nil
}
