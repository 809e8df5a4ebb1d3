package storage

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/filecache"
	"kvorum/broker/storage/internal/index"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/broker/storage/internal/recent"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// segment is one file of record batches together with its indexes (LogSegment). Log.appending guards modifications. Lookups and reads may run
// concurrently with one append.
type segment struct {
	base    kafka.Offset
	log     *filecache.File
	offsets *index.Offset
	times   *index.Time
	aborted *index.Txn

	// size is the number of bytes of the file that contain complete batches. An append stores it after Log.end. A reader that loads size first and
	// Log.end second therefore sees a log end offset that covers those bytes.
	size atomic.Int64

	// synced is the number of bytes that are known to be durable, or -1 after a truncation. A truncation needs an fsync just as an append does, even if
	// it leaves the file empty.
	synced atomic.Int64

	arrival arrival

	recent recent.Batches // empty once the segment is sealed
	writes recent.Writes

	// recorded is the segment's entry in the manifest, or nil. Log.flushing guards it.
	recorded *manifest.Segment
	// foreign is true if the file is another version of the segment, so that even its valid batches must be replaced.
	foreign atomic.Bool

	// The remaining fields belong to the appender.

	// unnamed is true until the name of the file is durable, so that the manifest may list it.
	unnamed bool
	// prepare is not nil if the segment has no file yet. It must be called before the first write.
	prepare      func() error
	sinceIndex   int64           // bytes since the last index entry
	largest      index.TimeEntry // largest timestamp so far
	timeLoaded   bool            // largest has been loaded from the time index
	timeVerified bool            // largest has been verified against the batches
	createdMs    int64           // when this process created or opened the segment
	first        int64           // timestamp of the first batch, or noFirst
	unread       error           // corruption because of which largest may be too small
	unindexed    error           // like unread, and the indexes also lack the batches after the corruption
	reserved     int64           // known end of the preallocated space; see reserve
	copies       []stateCopy     // oldest first; empty once the segment is sealed

	// damage is the copy-on-write list of known corrupt ranges. surveyed is true once a repair has examined the whole segment.
	damage   atomic.Pointer[[]Corruption]
	surveyed atomic.Bool
}

// noFirst means that the first timestamp has not been read yet.
const noFirst = math.MinInt64

// newSegment returns a handle for the segment with the given base offset, without any file I/O. extra is an additional suffix for files that are not
// part of the log yet.
func newSegment(dir *partitionDir, base kafka.Offset, extra string, nowMs int64) *segment {
	at := func(suffix string) *filecache.File { return dir.file(logfile.Name(base, suffix+extra)) }
	s := &segment{
		base: base, log: at(logfile.Log),
		offsets: index.NewOffset(at(logfile.Index), base),
		times:   index.NewTime(at(logfile.TimeIndex), base),
		aborted: index.NewTxn(at(logfile.TxnIndex), base),
		largest: index.NoTime, createdMs: nowMs, first: noFirst,
	}
	s.arrival.ms.Store(nowMs)
	return s
}

// freshSegment returns an empty segment that has no files yet. The first append calls prepare and then creates the log file. The index files are
// created when the indexes are first written.
func freshSegment(dir *partitionDir, base kafka.Offset, nowMs int64, prepare func() error) *segment {
	s := newSegment(dir, base, "", nowMs)
	s.empty()
	s.offsets.MarkUncreated()
	s.times.MarkUncreated()
	s.prepare, s.unnamed = prepare, true
	return s
}

// empty marks the segment as having no batches and no index entries.
func (s *segment) empty() {
	s.offsets.MarkEmpty()
	s.times.MarkEmpty()
	s.aborted.MarkEmpty()
	s.timeLoaded, s.timeVerified = true, true
}

// createSegment creates the files of an empty segment. It overwrites any files with the same names, which are left over from a segment whose log file
// was deleted.
func createSegment(dir *partitionDir, base kafka.Offset, extra string, nowMs int64) (*segment, error) {
	s := newSegment(dir, base, extra, nowMs)
	for _, h := range []*filecache.File{s.log, s.offsets.File(), s.times.File()} {
		if err := logfile.Write(dir.FS, h.Name(), nil); err != nil {
			return nil, err
		}
	}
	if err := dir.FS.Remove(s.aborted.File().Name()); err != nil && !errors.Is(err, errNotExist) {
		return nil, fmt.Errorf("remove orphaned transaction index: %w", err)
	}
	s.empty()
	return s, nil
}

// append writes complete batches with their final offsets to the end of the file and indexes them (LogSegment.append). It does not update size. The
// caller does that to publish the batches. interval is index.interval.bytes.
func (s *segment) append(records []byte, interval int64) error {
	if s.prepare != nil {
		if err := s.prepare(); err != nil {
			return err
		}
		s.prepare = nil
	}
	f, err := s.log.Acquire()
	if err != nil {
		return err
	}
	defer s.log.Release()
	position := s.size.Load()
	s.reserve(f, position, len(records))
	if n, err := s.log.WriteAt(records, position); err != nil {
		return fmt.Errorf("write %d bytes at position %d of %s (%d written): %w", len(records), position, s.log.Name(), n, err)
	}
	s.log.Appended(position, len(records))
	return s.index(records, position, interval)
}

// index adds the index entries for batches that were written at position.
func (s *segment) index(records []byte, position, interval int64) error {
	for v := range batch.AllValidated(records) {
		h := batchscan.Header{Position: position, Size: int64(v.Size()), Base: v.BaseOffset(), Last: v.LastOffset(), MaxTimestamp: v.MaxTimestamp()}
		if err := s.indexBatch(h, interval); err != nil {
			return err
		}
		s.recent.Add(h)
		position = h.End()
	}
	return nil
}

// indexBatch updates the segment's timestamps for one batch, and adds index entries if more than interval bytes have been written since the last
// entry.
func (s *segment) indexBatch(h batchscan.Header, interval int64) error {
	if err := s.loadMaxTimestamp(); err != nil {
		return err
	}
	if h.MaxTimestamp > s.largest.Timestamp {
		s.largest = index.TimeEntry{Timestamp: h.MaxTimestamp, Offset: h.Last}
	}
	if h.Position == 0 {
		s.first = h.MaxTimestamp
	}
	if s.sinceIndex > interval {
		if err := s.offsets.Add(h.Last, h.Position); err != nil {
			return err
		}
		if err := s.times.Add(s.largest); err != nil {
			return err
		}
		s.sinceIndex = 0
	}
	s.sinceIndex += h.Size
	return nil
}

// loadMaxTimestamp loads the largest timestamp of a preexisting segment from its time index.
func (s *segment) loadMaxTimestamp() error {
	if s.timeLoaded {
		return nil
	}
	t, err := s.times.Max()
	if err != nil {
		return err
	}
	s.largest, s.timeLoaded = t, true
	return nil
}

// firstWritten returns the largest timestamp of a segment's first batch, or -1 if the batch has none or is corrupt (LogSegment.loadFirstBatchTimestamp).
// l.appending must be held.
func (l *Log) firstWritten(s *segment) (int64, error) {
	if s.first != noFirst {
		return s.first, nil
	}
	f, err := s.log.Acquire()
	if err != nil {
		return 0, err
	}
	defer s.log.Release()
	w := batchscan.Headers(f, s.log.Name())
	defer w.Release()
	switch h, err := w.Next(0, s.size.Load()); {
	case batchscan.IsCorrupt(err):
		l.corruptions.record(s, err, s.base)
		s.first = -1
	case err != nil:
		return 0, err
	default:
		s.first = h.MaxTimestamp
	}
	return s.first, nil
}

// seal finalizes the indexes of a segment that receives no more appends. It does nothing if the segment has no file.
func (s *segment) seal() error {
	s.recent.Clear()
	s.copies = nil
	if s.prepare != nil {
		return nil
	}
	if err := s.loadMaxTimestamp(); err != nil {
		return err
	}
	if err := s.times.Add(s.largest); err != nil {
		return err
	}
	return errors.Join(s.releaseReserved(), s.offsets.Flush(), s.times.Flush())
}

// files returns the log file, followed by the index files.
func (s *segment) files() []*filecache.File {
	return []*filecache.File{s.log, s.offsets.File(), s.times.File(), s.aborted.File()}
}

// invalidate permanently closes the segment's files once they have no readers.
func (s *segment) invalidate() error {
	return errors.Join(s.log.Invalidate(), s.offsets.File().Invalidate(), s.times.File().Invalidate(), s.aborted.File().Invalidate())
}
