package storage

import (
	"math"
	"sync"
	"sync/atomic"

	"kvorum/broker/storage/wal"
	"kvorum/internal/kafka"
)

// An append that flush.messages makes due is durable after one of two fsyncs. With flush.messages=1, a small append is added to the write-ahead log, whose
// fsync all logs of the directory share. Any other append needs a Flush. If the log has a write-ahead log, the append returns before either fsync, so that
// followers can fetch the records concurrently, and the caller then calls CompleteFlush.

// noneDue is the value of dueFlush.from while no flush is due.
const noneDue = math.MaxInt64

// dueFlush tracks the appends that flush.messages requires to be durable.
type dueFlush struct {
	// from is the first offset that waits for a flush, or noneDue. It changes only with mu held.
	from atomic.Int64

	mu sync.Mutex // acquired after Log.appending, and never held during I/O
	flushTarget
	truncations int // A truncation invalidates the target of a running CompleteFlush.
}

// flushTarget specifies what makes the records below end durable: a Flush that reaches flushTo, and a commit of the write-ahead log.
type flushTarget struct {
	end, flushTo kafka.Offset
	commit       wal.Commit
	// continued is false until an append has been due since the log was opened or truncated. The first one needs a Flush, which also makes the directory
	// entries and the earlier records durable, unless the log was opened that way.
	continued bool
}

// noteAppend makes a flush due if flush.messages requires it. It must be called before the log end offset and the segment size include the records.
// l.appending must be held.
func (l *Log) noteAppend(s *segment, records []byte, r appendSummary, flushMessages int64) {
	if l.unflushed += int64(r.last-r.first) + 1; l.unflushed < flushMessages {
		return
	}
	d, start := &l.due, l.LogEnd()
	d.mu.Lock()
	defer d.mu.Unlock()
	var commit wal.Commit
	var added bool
	covered := d.continued && d.end == start || d.truncations == 0 && s.base < start && l.RecoveryPoint() == start
	// While a truncation marker exists, the segment on disk may still have the removed batches after the position of this append.
	if l.options.WAL != nil && flushMessages == 1 && covered && !l.dir.manifest.HasTruncated() {
		commit, added = l.options.WAL.Add(&wal.Entry{Log: l.dir.name, TopicID: l.TopicID(), Segment: s.base, Position: s.size.Load(), Data: records})
	}
	if d.end, d.continued = r.last+1, true; added {
		d.commit = commit
	} else {
		d.flushTo, l.unflushed = d.end, 0
	}
	d.from.Store(min(d.from.Load(), int64(start)))
}

// noteTruncation limits a due flush to the records that remain below end. l.appending must be held.
func (l *Log) noteTruncation(end kafka.Offset) {
	d := &l.due
	d.mu.Lock()
	defer d.mu.Unlock()
	d.truncations++
	if d.from.Load() < int64(end) {
		d.flushTarget = flushTarget{end: end, flushTo: end}
		return
	}
	d.flushTarget = flushTarget{}
	d.from.Store(noneDue)
}

// FlushedEnd returns the offset below which the log is as durable as flush.messages requires. It is the log end offset unless a flush is due. Records
// at or after it must be neither acknowledged nor reported to a leader.
func (l *Log) FlushedEnd() kafka.Offset {
	end := l.end.Load() // An append stores due.from first.
	return kafka.Offset(min(end, l.due.from.Load()))
}

// FlushDue reports whether any records wait for CompleteFlush.
func (l *Log) FlushDue() bool { return l.due.from.Load() != noneDue }

// NeedsOwnFlush reports whether CompleteFlush has to fsync this log's files, and cannot just share the fsync of the write-ahead log.
func (l *Log) NeedsOwnFlush() bool {
	l.due.mu.Lock()
	defer l.due.mu.Unlock()
	return l.RecoveryPoint() < l.due.flushTo
}

// LongDiskOperations returns diskspace.Disk.LongOperations for the log's disk.
func (l *Log) LongDiskOperations() uint64 { return l.options.Disk.LongOperations() }

// CompleteFlush returns when the earlier appends are as durable as flush.messages requires, and FlushedEnd has passed them. Concurrent calls share fsyncs.
// An error means that the log is offline or closed.
func (l *Log) CompleteFlush() error {
	if !l.FlushDue() {
		return nil
	}
	d := &l.due
	d.mu.Lock()
	target, truncations := d.flushTarget, d.truncations
	d.mu.Unlock()
	if err := l.flushUpTo(target.flushTo); err != nil {
		return err
	}
	if l.RecoveryPoint() < target.end && target.commit != 0 {
		if err := l.dir.sharedWait.Through(l.options.Disk, func() error { return l.options.WAL.Sync(target.commit) }); err != nil {
			return l.failFlush(err)
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.truncations != truncations:
	case d.end == target.end:
		d.from.Store(noneDue)
	default:
		d.from.Store(max(d.from.Load(), int64(target.end)))
	}
	return nil
}

// flushUpTo flushes the records unless the recovery point reaches an offset, possibly through a concurrent flush.
func (l *Log) flushUpTo(to kafka.Offset) error {
	if l.RecoveryPoint() >= to {
		return nil
	}
	l.dir.flushWait.Join(l.options.Disk)
	defer l.dir.flushWait.Leave()
	l.flushing.Lock()
	defer l.flushing.Unlock()
	if l.RecoveryPoint() >= to {
		return nil
	}
	return l.flushRecords()
}

// finishAppend completes a due flush if the log has no write-ahead log.
func (l *Log) finishAppend() error {
	if l.options.WAL != nil {
		return nil
	}
	return l.CompleteFlush()
}
