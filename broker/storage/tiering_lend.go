package storage

import (
	"errors"
	"fmt"
	"io"

	"kvorum/broker/storage/internal/filecache"
	"kvorum/broker/storage/internal/index"
	"kvorum/broker/storage/tier"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// ErrSegmentGone means that a segment is not, or is no longer, a sealed segment of the log, because of retention or a truncation.
var ErrSegmentGone = errors.New("segment is not a sealed segment of the log")

// Layout returns a consistent description of the log for the decisions of tiered storage. The caller owns the result.
func (t *Tiering) Layout() tier.Layout {
	l := t.log
	// The first use of a segment's timestamp reads its files. Appends can run between two segments.
	for _, s := range *l.segments.Load() {
		_, _ = l.largestTimestamp(s) // A segment whose timestamp cannot be read is described by its modification time.
	}
	l.appending.Lock()
	defer l.appending.Unlock()
	all := *l.segments.Load()
	layout := tier.Layout{Start: l.LogStart(), LastStable: l.LastStable(), End: l.LogEnd(), Segments: make([]tier.LocalSegment, len(all))}
	deleted := l.deletions.current()
	proof := deleted.Requested
	if deleted.Expired.Offset > proof.Offset {
		proof = deleted.Expired
	}
	layout.ProvenStart, layout.ProvenEpoch, layout.Settled = proof.Offset, proof.Epoch, deleted.Settled
	for i, s := range all {
		largest, err := l.timeOf(s)
		if err != nil || s.unread != nil {
			largest.Timestamp = max(largest.Timestamp, s.arrival.ms.Load())
		}
		layout.Segments[i] = tier.LocalSegment{Base: s.base, Size: s.size.Load(), MaxTimestampMs: largest.Timestamp, ArrivalMs: s.arrival.ms.Load()}
		if s.corrupt() { // An upload must not skip a missing segment as empty.
			layout.Segments[i].Size = max(s.size.Load(), 1)
		}
	}
	layout.Epochs = l.epochs.All()
	return layout
}

// SealedSegment is a segment that is lent for a copy to remote storage. All bytes are in Apache Kafka's formats.
type SealedSegment struct {
	// ReaderAt reads the batches, even after retention has deleted the segment. It returns ErrSegmentGone once the log has been truncated.
	io.ReaderAt
	Size int64
	// End is the base offset of the next segment.
	End                    kafka.Offset
	OffsetIndex, TimeIndex []byte
	// ProducerSnapshot is the producer state at End. LeaderEpochs covers the offsets from the log start offset to End.
	ProducerSnapshot, LeaderEpochs []byte
	// TransactionIndex is nil if the segment has no abort marker.
	TransactionIndex []byte

	segment *segment
}

// Release releases the file. It must be called exactly once.
func (s *SealedSegment) Release() { s.segment.log.Release() }

// lentFile reads the file of a lent segment.
type lentFile struct {
	log         *Log
	file        vfs.File
	truncations int64
}

// ReadAt implements io.ReaderAt. A truncation changes the file in place, so bytes that were read after one may belong to other records.
func (f *lentFile) ReadAt(p []byte, position int64) (int, error) {
	n, err := f.file.ReadAt(p, position)
	if f.truncated() {
		return 0, fmt.Errorf("log %s was truncated: %w", f.log.options.Partition, ErrSegmentGone)
	}
	return n, err
}

func (f *lentFile) truncated() bool { return f.log.truncations.Load() != f.truncations }

// LendSegment returns the sealed segment with the given base offset, or ErrSegmentGone. If that segment is empty, it returns the next one that is not,
// with indexes that are relative to base. It fails if the segment is known to be corrupt. The caller must release the result.
func (t *Tiering) LendSegment(base kafka.Offset) (*SealedSegment, error) {
	sealed, file, err := t.acquireSealed(base)
	if err == nil {
		err = t.readSealed(sealed)
		if file.truncated() || errors.Is(err, filecache.ErrGone) {
			err = ErrSegmentGone
		}
		if err != nil {
			sealed.Release()
		}
	}
	if err != nil {
		return nil, fmt.Errorf("lend segment %d of %s: %w", base, t.log.options.Partition, err)
	}
	sealed.OffsetIndex, sealed.TimeIndex = index.LowerBase(sealed.OffsetIndex, sealed.TimeIndex, sealed.segment.base-base)
	return sealed, nil
}

// acquireSealed does the part of LendSegment that needs Log.appending.
func (t *Tiering) acquireSealed(base kafka.Offset) (*SealedSegment, *lentFile, error) {
	l := t.log
	l.appending.Lock()
	defer l.appending.Unlock()
	if err := l.check(); err != nil {
		return nil, nil, err
	}
	all := *l.segments.Load()
	i := floor(all, base)
	if i < 0 || all[i].base != base {
		return nil, nil, ErrSegmentGone
	}
	for i < len(all)-1 && all[i].size.Load() == 0 && !all[i].corrupt() {
		i++
	}
	if i == len(all)-1 {
		return nil, nil, ErrSegmentGone
	}
	s, end := all[i], all[i+1].base
	if _, err := l.timeOf(s); err != nil { // This verifies the time index.
		return nil, nil, err
	}
	f, err := s.log.Acquire()
	if err != nil {
		return nil, nil, err
	}
	file := &lentFile{log: l, file: f, truncations: l.truncations.Load()}
	return &SealedSegment{ReaderAt: file, Size: s.size.Load(), End: end, LeaderEpochs: l.epochs.before(end).Append(nil), segment: s}, file, nil
}

// readSealed reads the indexes and the producer snapshot of a lent segment, and rebuilds those that are corrupt.
func (t *Tiering) readSealed(sealed *SealedSegment) (err error) {
	l := t.log
	s := sealed.segment
	if err = sealed.readIndexes(); errors.Is(err, index.ErrCorrupt) {
		if err = l.derived.reindex(s, err); err == nil {
			err = sealed.readIndexes()
		}
	}
	if err != nil {
		return err
	}
	if err := s.corruptionFrom(0); err != nil {
		return err
	}
	if err := l.derived.auditAborted(s); err != nil {
		return err
	}
	aborted, err := s.aborted.All()
	if errors.Is(err, index.ErrCorruptTxn) {
		if err = l.derived.repairAbortedOf(s); err == nil {
			aborted, err = s.aborted.All()
		}
	}
	if err != nil {
		return err
	}
	sealed.TransactionIndex = index.ExportAborted(aborted)
	sealed.ProducerSnapshot, err = l.producers.snapshotAt(sealed.End)
	return err
}

func (s *SealedSegment) readIndexes() (err error) {
	if s.OffsetIndex, err = s.segment.offsets.Export(s.End, s.Size); err != nil {
		return err
	}
	s.TimeIndex, err = s.segment.times.Export(s.End)
	return err
}
