package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"slices"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/batch"
)

// recoveryScan is the progress of recover through the segments.
type recoveryScan struct {
	l *loader
	// closed is true if the recovery point is the log end offset of a clean shutdown.
	closed bool
	// end is the offset after the last batch or corrupt range. after and epoch are the end offset and the leader epoch of the last intact batch.
	end, after kafka.Offset
	epoch      kafka.LeaderEpoch

	s       *segment
	later   []*segment
	w       batchscan.Walker
	aborted []AbortedTransaction
}

// errLogEnds ends a scan at the position where the log must be truncated.
var errLogEnds = errors.New("the log ends here")

// scan verifies a segment, folds it into the producer state and the leader epochs, and rebuilds its indexes. It returns errLogEnds if the log must be
// truncated at r.w.Position.
func (r *recoveryScan) scan(s *segment, later []*segment) error {
	if err := s.reset(); err != nil {
		return err
	}
	f, err := s.log.Acquire()
	if err != nil {
		return err
	}
	defer s.log.Release()
	file := batchscan.Segment{File: f, Path: s.log.Name(), Size: s.size.Load(), End: batchscan.NoEnd, Indexed: r.endsAtCheckpoint}
	if len(later) > 0 {
		file.End = later[0].base
	}
	r.s, r.later, r.aborted, r.end = s, later, nil, s.base
	r.w = batchscan.Walk(file, batchscan.Cursor{Offset: s.base})
	defer r.w.Release()
	for err == nil {
		switch c, known := s.corruptionAt(r.end); {
		case known:
			r.keep(c.after(), c.Err)
		case r.w.Position < file.Size:
			err = r.step()
		default:
			return r.checkEnd()
		}
	}
	return err
}

// endsAtCheckpoint confirms a batch in place of the offset index, which is being rebuilt. A torn tail would otherwise hide the intact batches that follow a
// corrupt header.
func (r *recoveryScan) endsAtCheckpoint(h batchscan.Header) bool {
	return h.Last+1 == r.l.options.RecoveryPoint || h.Last+1 == r.l.options.HighWatermark
}

// step handles the batch at the cursor.
func (r *recoveryScan) step() error {
	l, at := r.l, r.w.Cursor
	h, v, err := r.w.Next()
	if err != nil && planted.Is(planted.TrustTail) {
		h, err = r.w.Scanner().NextInOrder(at, r.w.Size, r.w.Size)
	}
	if r.w.Cursor = at; r.end >= l.options.RecoveryPoint && h.Size > 0 && l.dir.wasTruncated(h.Base, h.Epoch) {
		return r.cut(r.badBatch("offset %d, which was truncated before the crash", h.Base))
	}
	if err == nil {
		err = r.checkHeader(h)
	}
	if batchscan.IsCorrupt(err) && !errors.Is(err, batchscan.ErrLegacy) {
		return r.classify(err)
	}
	if err != nil {
		return err
	}
	if r.isMarkedGap(h.Base) {
		r.keepGap(h.Base)
	}
	if l.producers.known() && v != nil { // Only the planted bug accepts a header without its batch.
		ended, err := r.s.foldBatch(h, v, l.producers.state)
		if batchscan.IsCorrupt(err) && !r.written() {
			return r.cut(err)
		} else if err != nil {
			return err
		}
		r.aborted = append(r.aborted, abortedOf(ended)...)
		l.producers.keepCopy(r.s, h.End(), h.Last+1, l.options.HighWatermark)
	}
	l.deriveEpoch(h.Epoch, r.after, h.Base)
	r.w.Cursor, r.end, r.after, r.epoch = h.After(), h.Last+1, h.Last+1, h.Epoch
	return r.s.indexBatch(h, l.config.Load().IndexIntervalBytes)
}

func (r *recoveryScan) badBatch(format string, args ...any) error {
	return batchscan.Errorf(r.w.Path, r.w.Position, batch.ErrCorrupt, format, args...)
}

// checkHeader verifies the fields that neither the CRC nor the Walker covers while the log end offset and the leader epochs are unknown.
func (r *recoveryScan) checkHeader(h batchscan.Header) error {
	o := &r.l.options
	if h.Last-r.s.base > math.MaxInt32 {
		return r.badBatch("last offset %d, which is too far from the segment's base offset", h.Last)
	}
	if end := r.end + h.Last + 1 - h.Base; h.Base > r.end && h.End() == r.w.Size && len(r.later) == 0 &&
		(end == o.RecoveryPoint && r.closed || end == o.HighWatermark && r.written() && !o.Config.Compact) {
		return r.badBatch("base offset %d, but a checkpoint shows that it ends before offset %d", h.Base, end)
	}
	if h.Epoch != r.epoch && h.Epoch != kafka.NoEpoch && r.hasWrongEpoch(h) {
		return r.badBatch("leader epoch %d, which fits neither the checkpoint nor the adjacent batches", h.Epoch)
	}
	return nil
}

// hasWrongEpoch reports whether a batch that starts a leader epoch is out of order, and the checkpoint does not confirm it.
func (r *recoveryScan) hasWrongEpoch(h batchscan.Header) bool {
	known := r.l.epochs.At(h.Base)
	if known == h.Epoch || slices.Contains(r.l.unverifiedEpochs, kafka.EpochStart{Epoch: h.Epoch, Start: h.Base}) {
		return false
	}
	next, found := r.s.headerAt(h.End())
	if h.End() == r.w.Size && len(r.later) > 0 {
		next, found = r.later[0].headerAt(0)
	}
	if !found || next.Epoch == kafka.NoEpoch {
		return h.Epoch < r.epoch || h.Base < r.l.options.RecoveryPoint && known != kafka.NoEpoch
	}
	if r.epoch > next.Epoch || r.epoch <= h.Epoch && h.Epoch <= next.Epoch {
		return false
	}
	third, found := r.s.headerAt(next.End()) // If it has the same epoch as h, the batch between them is the corrupt one.
	return !found || third.Epoch != h.Epoch || h.End() == r.w.Size
}

// headerAt returns the header of the batch at a position, if its CRC is valid.
func (s *segment) headerAt(position int64) (batchscan.Header, bool) {
	f, err := s.log.Acquire()
	if err != nil {
		return batchscan.Header{}, false
	}
	defer s.log.Release()
	w := batchscan.Headers(f, s.log.Name())
	defer w.Release()
	h, err := w.Next(position, s.size.Load())
	return h, err == nil && w.CheckCRC(h) == nil
}

// written reports whether the bytes at the cursor are known to have been intact, so that no crash explains their corruption.
func (r *recoveryScan) written() bool {
	o := &r.l.options
	return o.NoLostWrites || r.end < o.RecoveryPoint || r.s.recorded != nil && r.s.recorded.Sealed || r.l.corruptions.markers.any(r.end, r.end+1)
}

// classify decides whether the invalid bytes at the cursor are a torn write, which ends the log, or corruption, which a repair replaces. A torn write must
// never count as corruption, because no replica may have the batch.
func (r *recoveryScan) classify(cause error) error {
	l, o, last := r.l, &r.l.options, len(r.later) == 0
	if last && r.endsInsideBatch(cause) || !r.written() && o.HighWatermark <= r.end {
		return r.cut(cause)
	}
	next := r.w
	if err := next.Skip(); err != nil {
		return err
	}
	if !r.written() && (next.Offset > o.HighWatermark || !r.w.HasFlippedByte(next.Position)) {
		return r.cut(cause)
	}
	if next.Offset == batchscan.NoEnd {
		if !r.closed || r.end >= o.RecoveryPoint { // The log may have had acknowledged records beyond its checkpoints.
			l.reportLoss("the end of the log is corrupt: " + cause.Error())
		}
		if next.Offset = o.RecoveryPoint; next.Offset <= r.end {
			return r.cut(cause)
		}
	}
	r.keep(next.Cursor, cause)
	return nil
}

// checkEnd handles a segment that ends before its roll marker or a corruption marker.
func (r *recoveryScan) checkEnd() error {
	if len(r.later) == 0 || !r.isMarkedGap(r.w.End) && !r.l.hasRollMarker(r.end, r.w.End) {
		return nil
	}
	// The segments after a missing one may be the only copy of their records.
	if !r.written() && !r.isMarkedGap(r.w.End) && !slices.ContainsFunc(r.later, (*segment).corrupt) {
		r.l.logger.Warn("truncating log at a gap left by lost writes", "partition", r.l.Partition().String(), "file", r.w.Path, "offset", r.end)
		return errLogEnds
	}
	r.keepGap(r.w.End)
	return nil
}

// isMarkedGap reports whether records are known to be missing between the cursor and an offset.
func (r *recoveryScan) isMarkedGap(to kafka.Offset) bool {
	return r.l.corruptions.markers.any(r.end, to)
}

func (r *recoveryScan) cut(cause error) error {
	r.l.logger.Warn("truncating log at a torn or corrupt batch", "partition", r.l.Partition().String(),
		"file", r.w.Path, "position", r.w.Position, "offset", r.end, "bytes", r.w.Size-r.w.Position, "error", cause)
	return errLogEnds
}

func (r *recoveryScan) keepGap(to kafka.Offset) {
	r.keep(batchscan.Cursor{Position: r.w.Position, Offset: to}, missingError(r.w.Path, r.w.Cursor, to))
}

// keep records the range from the cursor to another boundary as corrupt, and continues there.
func (r *recoveryScan) keep(to batchscan.Cursor, cause error) {
	l, s := r.l, r.s
	c := Corruption{
		Partition: l.Partition(), File: r.w.Path, Segment: s.base, Position: r.w.Position, Bytes: to.Position - r.w.Position,
		From: r.end, To: to.Offset, Err: cause,
	}
	if l.corruptions.add(s, []Corruption{c}); c.From < c.To {
		l.producers.suspend(c)
	}
	for _, e := range l.unverifiedEpochs {
		if c.contains(e.Start) {
			l.epochs.assign(e.Epoch, e.Start)
		}
	}
	s.unread, s.unindexed = cause, cause
	r.w.Cursor, r.end = to, to.Offset
}

// storeAborted rewrites the transaction index of the segment that was just scanned. After a corrupt range, the old file is the only record of the markers in
// that range, so it is retained.
func (r *recoveryScan) storeAborted(truncated bool) error {
	s := r.s
	if !r.l.producers.known() {
		if s.recorded == nil || truncated {
			s.aborted.Distrust()
		}
		return nil
	}
	err := s.aborted.Reset()
	for _, a := range r.aborted {
		if err == nil && !planted.Is(planted.ForgetAborted) {
			err = s.aborted.Add(a)
		}
	}
	if err != nil || s.base >= r.l.options.RecoveryPoint {
		return err
	}
	return s.aborted.Sync() // A later flush might never visit this segment.
}

// maxPartialBatch limits how many bytes endsInsideBatch reads, unless max.message.bytes is larger. A longer remainder is treated as corruption.
const maxPartialBatch = 16 << 20

// endsInsideBatch reports whether err means that the segment file was truncated in the middle of a batch. A corrupt
// length field causes the same error, but then the batch is complete or another batch follows it, and recovery must not
// discard those bytes.
func (r *recoveryScan) endsInsideBatch(err error) bool {
	var where *batchscan.Error
	if !r.l.options.DetectLoss || !errors.Is(err, batch.ErrShort) || !errors.As(err, &where) {
		return false
	}
	n := r.w.Size - where.Position
	if n < batch.HeaderSize || n > max(maxPartialBatch, r.l.Config().MaxMessageBytes) {
		return n < batch.HeaderSize
	}
	rest := make([]byte, n)
	if _, err := io.ReadFull(io.NewSectionReader(r.w.File, where.Position, n), rest); err != nil {
		return false
	}
	nextBase := binary.BigEndian.AppendUint64(nil, uint64(batch.View(rest).LastOffset()+1))
	return !batchscan.ChecksumMatches(rest) && !containsHeader(rest, nextBase)
}

// containsHeader reports whether a batch with an encoded base offset follows the one at the start of data. The offset alone may be the value of a record, so
// the second batch must be complete, or the first one must end there according to its CRC.
func containsHeader(data, base []byte) bool {
	const maxChecksums = 16
	for at, tries := batch.HeaderSize, 0; ; at, tries = at+1, tries+1 {
		i := bytes.Index(data[at:], base)
		if at += i; i < 0 {
			return false
		}
		if _, _, err := batch.Next(data[at:]); err == nil || tries < maxChecksums && batchscan.ChecksumMatches(data[:at]) {
			return true
		}
	}
}
