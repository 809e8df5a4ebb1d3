package storage

import (
	stderrors "errors"
	"fmt"
	"io"
	"path/filepath"

	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errors"
)

// fault is whom an error about stored data concerns. faultOf is the one list: what
// takes a log or a log directory offline goes by it. docs/operate/repair.md has it as a
// table.
type fault int8

const (
	// diskFault: the operating system refused a read or a write. The log directory
	// goes offline.
	diskFault fault = iota
	// shortFault: there is no room on the disk, or no descriptor. It passes.
	shortFault
	// damageFault: a file of a partition does not hold what was written to it, or is
	// gone. It concerns that partition, and of that what lies in the damaged place.
	damageFault
	// limitFault: the data is right, and larger than what is served. The client is
	// told.
	limitFault
)

func faultOf(err error) fault {
	switch {
	case isShort(err):
		return shortFault
	case stderrors.Is(err, batch.ErrTooLarge):
		return limitFault
	case damaged(err), stderrors.Is(err, errIndex), stderrors.Is(err, checkpoint.ErrDamaged), stderrors.Is(err, producer.ErrCorrupt),
		stderrors.Is(err, errNotExist), stderrors.Is(err, io.EOF), stderrors.Is(err, io.ErrUnexpectedEOF):
		return damageFault
	default:
		return diskFault
	}
}

// damaged reports whether an error says that stored bytes are no batch.
func damaged(err error) bool {
	return stderrors.Is(err, batch.ErrCorrupt) || stderrors.Is(err, batch.ErrShort) || stderrors.Is(err, batch.ErrMagic)
}

// Damage is a place in the files of a partition that does not hold what was written.
type Damage struct {
	Partition kafka.TopicPartition
	// File and Position are where the damaged batch begins; the file alone is known
	// where it is no segment. Segment is the first offset of the segment.
	File     string
	Position int64
	Segment  kafka.Offset
	// From is an offset that is not after the first record that cannot be read: what
	// the log has below it is right.
	From kafka.Offset
	Err  error
}

// wrongBytes is the error of a batch that cannot be believed.
type wrongBytes struct {
	kind     error // batch.ErrCorrupt, ErrShort or ErrMagic
	file     string
	position int64
	what     string
}

func (e *wrongBytes) Error() string {
	return fmt.Sprintf("%v: the batch at position %d of %s has %s", e.kind, e.position, e.file, e.what)
}

func (e *wrongBytes) Unwrap() error { return e.kind }

// Damage is a damaged place that was met in the log since it was opened, in the first
// segment that has one; nil where none has.
func (l *Log) Damage() *Damage {
	for _, s := range *l.segments.Load() {
		if d := s.damage.Load(); d != nil {
			return d
		}
	}
	return nil
}

// noteDamage remembers and logs a damaged place, the first one of a segment only: each
// read would say it again. from is an offset up to which the log is known to be right.
func (l *Log) noteDamage(s *segment, cause error, from kafka.Offset) {
	if stderrors.Is(cause, batch.ErrMagic) { // messages of old formats may be quite right
		l.logger.Warn("stored messages are of a format before v2 and are not read", "partition", l.options.Partition.String(),
			"offset", int64(from), "error", cause)
		return
	}
	d := damageOf(l.options.Partition, cause, from)
	if s.damage.CompareAndSwap(nil, d) {
		l.logger.Error("stored records are damaged; `kvorum storage verify` lists what is", "partition", d.Partition.String(),
			"segment", int64(d.Segment), "position", d.Position, "offset", int64(from), "error", cause)
		if l.options.Damaged != nil {
			l.options.Damaged()
		}
	}
}

// damageOf describes the place that an error is about.
func damageOf(p kafka.TopicPartition, cause error, from kafka.Offset) *Damage {
	d := &Damage{Partition: p, From: from, Segment: kafka.NoOffset, Err: cause}
	var where *wrongBytes
	if stderrors.As(cause, &where) {
		d.File, d.Position = where.file, where.position
		if base, _, ok := parseName(filepath.Base(where.file)); ok {
			d.Segment = base
		}
	}
	return d
}

// readFailed is the error of a read for the client. Only a failing disk takes the log
// offline: a damaged batch says nothing about the others. from is the offset that was
// read from; appending is not held.
func (l *Log) readFailed(err error, from kafka.Offset) error {
	if faultOf(err) != damageFault {
		return l.searchFailed(err)
	}
	l.appending.Lock()
	defer l.appending.Unlock()
	if s := l.stillWrong(err); s != nil {
		l.noteDamage(s, err, from)
	}
	return refusal(err)
}

// searchFailed is readFailed for who holds appending, and has noted damage itself.
func (l *Log) searchFailed(err error) error {
	if err == nil || errors.CodeOf(err) != errors.UnknownServerError {
		return err
	}
	switch faultOf(err) {
	case damageFault, limitFault:
		return refusal(err)
	case shortFault:
		if noDescriptor(err) { // nothing was changed, and the next read may find one
			l.logger.Error("a read found no descriptor", "partition", l.options.Partition.String(), "error", err)
			return errors.KafkaStorageError.Err()
		}
	}
	return l.fail(err)
}

// stillWrong looks again, with appending held, at the batch that an error is about, and
// returns its segment if it is damaged: who reads beside a truncation may have seen the end
// of a file that was cut.
func (l *Log) stillWrong(err error) *segment {
	var where *wrongBytes
	if !stderrors.As(err, &where) {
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
		if _, err = w.next(where.position, size); damaged(err) {
			return s
		}
		return nil
	}
	return nil
}
