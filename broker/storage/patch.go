package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"kvorum/broker/deletion"
	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/filecache"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/producer"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// ErrOtherHistory is returned for an intact batch that cannot have been a part of a corrupt range.
var ErrOtherHistory = errors.New("the batch does not match the offsets and leader epochs of the log")

// SegmentRepair replaces the corrupt ranges of one segment. The caller fills the patches in order, and calls Commit, which writes and verifies a new segment
// file. Until then the log is unchanged. The log must not be compacted or shortened concurrently.
type SegmentRepair struct {
	Patches []*Patch

	l       *Log
	old     segmentState
	spool   *filecache.File // holds the batches of all patches
	spooled int64
	swapped bool
}

// Patch holds the batches that replace a corrupt range, or a prefix of it.
type Patch struct {
	Corruption
	// Next is the offset that the patch has reached, and Size is the size of its batches.
	Next kafka.Offset
	Size int64
	// FirstOffset is the base offset in the header of the first corrupt batch if that is plausible, and otherwise From.
	FirstOffset kafka.Offset
	// Sources describes the logs that supplied the batches. The caller sets it unless the batches are identical to the corrupt ones.
	Sources []deletion.Compaction

	repair *SegmentRepair
	start  int64 // position in the spool
	// resumes is the position in the new segment of the intact batch that follows the range.
	resumes int64
	// dense is the offset up to which the batches continue From without a gap.
	dense kafka.Offset
	// revealed lists the leader epochs that start in the patch, and that the log lacks there.
	revealed []kafka.EpochStart
}

// BeginRepair finds all corrupt ranges in the segment with the given base offset. The caller must close the result.
func (cs *Corruptions) BeginRepair(ctx context.Context, base kafka.Offset, nowMs int64) (*SegmentRepair, error) {
	l := cs.log
	if err := cs.rollPast(nowMs); err != nil {
		return nil, l.searchFailed(err)
	}
	all := *l.segments.Load()
	i := floor(all, base)
	if i < 0 || all[i].base != base || !all[i].corrupt() {
		return nil, ErrRewriteAborted
	}
	s := all[i]
	if i == len(all)-1 && l.LogEnd() > base {
		return nil, fmt.Errorf("roll the corrupt segment %s: %w", s.log.Name(), ErrNoSpace)
	}
	r := &SegmentRepair{l: l, spool: l.dir.file(sidecar.Temporary.With(logfile.Name(base, ".patch")))}
	err := r.survey(ctx, s)
	if err != nil {
		r.Close()
		return nil, abortedIfGone(err)
	}
	return r, nil
}

func abortedIfGone(err error) error {
	if errors.Is(err, filecache.ErrGone) {
		return ErrRewriteAborted
	}
	return err
}

// survey creates the patches. A range that is intact when it is read again, for example from the page cache, fills its own patch.
func (r *SegmentRepair) survey(ctx context.Context, s *segment) error {
	f, err := s.log.Acquire()
	if err != nil {
		return err
	}
	defer s.log.Release()
	f = vfs.ZeroUnreadable(f)
	if !s.surveyed.Load() {
		canceled := func(batchscan.Header, batch.View) error { return ctx.Err() }
		if _, err := r.l.corruptions.inspect(s, examination{from: s.base, bytes: wholeSegment, file: f, each: canceled}); err != nil {
			return err
		}
		s.surveyed.Store(true)
	}
	r.l.appending.Lock()
	r.old = r.l.stateOf(s)
	ranges := s.corruptions()
	r.l.appending.Unlock()
	for _, c := range ranges {
		p := &Patch{Corruption: c, Next: c.From, FirstOffset: c.From, repair: r, dense: c.From}
		r.Patches = append(r.Patches, p)
		if !s.foreign.Load() {
			p.fillFrom(f)
		}
	}
	return nil
}

// fillFrom fills the patch from the segment's own file if the whole range is intact there.
func (p *Patch) fillFrom(f vfs.File) {
	file := p.repair.l.gaps.describe(p.repair.old.segment, f, p.after().Position, p.To)
	w := batchscan.Walk(file, batchscan.Cursor{Position: p.Position, Offset: p.From})
	defer w.Release()
	for w.Position < w.Size {
		h, v, err := w.Next()
		if h.Position == p.Position && p.contains(h.Base) && p.contains(h.Last) {
			p.FirstOffset = h.Base
		}
		if err != nil || p.Append(v) != nil {
			break
		}
	}
	if !p.Complete() || len(p.revealed) > 0 { // The CRC does not cover the epochs.
		p.Reset()
	}
}

// Complete reports whether the patch covers its range.
func (p *Patch) Complete() bool { return p.Next >= p.To }

// Reset empties the patch.
func (p *Patch) Reset() {
	if p.Size > 0 && p.start+p.Size == p.repair.spooled {
		p.repair.spooled = p.start
	}
	p.Next, p.Size, p.revealed = p.From, 0, nil
	p.dense = p.From
}

// Check returns an error unless a batch is intact, starts at or after offset from, and fits the range and the log's leader epochs. Two logs with the same
// leader epoch at an offset have the same history up to it (KIP-101).
func (p *Patch) Check(v batch.View, from kafka.Offset) error {
	if err := v.CheckCRC(); err != nil {
		return err
	}
	l := p.repair.l
	own := l.epochs.At(v.LastOffset())
	sameHistory := own == v.Epoch() || (own == kafka.NoEpoch || v.Epoch() == kafka.NoEpoch) && v.LastOffset() < l.HighWatermark()
	if next := l.epochs.At(p.To); next != kafka.NoEpoch && v.Epoch() > next {
		sameHistory = false
	}
	if !sameHistory && !l.corruptions.hidesEpochOf(v) || v.BaseOffset() < from || v.EndOffset() > p.To || v.LastOffset()-p.Segment > math.MaxInt32 {
		return ErrOtherHistory
	}
	return nil
}

// Append adds a batch that passes Check.
func (p *Patch) Append(v batch.View) error {
	if err := p.Check(v, p.Next); err != nil {
		return err
	}
	r := p.repair
	if !r.l.HasSpaceFor(Followers, len(v)) {
		return ErrNoSpace
	}
	f, err := r.spool.Acquire()
	if err != nil {
		return err
	}
	defer r.spool.Release()
	if p.Size == 0 {
		p.start = r.spooled
	}
	if _, err := f.WriteAt(v, r.spooled); err != nil {
		return err
	}
	if n := len(p.revealed); (n == 0 || p.revealed[n-1].Epoch < v.Epoch()) && r.l.corruptions.hidesEpochOf(v) {
		p.revealed = append(p.revealed, kafka.EpochStart{Epoch: v.Epoch(), Start: v.BaseOffset()})
	}
	if v.BaseOffset() == p.dense {
		p.dense = v.EndOffset()
	}
	p.Next, p.Size, r.spooled = v.EndOffset(), p.Size+int64(len(v)), r.spooled+int64(len(v))
	return nil
}

// Likeness is what corrupt bytes show about a batch that would replace them.
type Likeness uint8

const (
	// Unrecognizable bytes show nothing.
	Unrecognizable Likeness = iota
	// OtherBatch means that the bytes evidently hold other offsets.
	OtherBatch
	// SimilarBatch means that the second half is equal, as it can also be in another state of compaction.
	SimilarBatch
	// SameBatch means that the CRC field is equal, or everything that it covers.
	SameBatch
)

// Compare compares a batch with the corrupt bytes, a given number of bytes into the range.
func (p *Patch) Compare(v batch.View, after int64) Likeness {
	if after+int64(len(v)) > p.Bytes {
		return Unrecognizable
	}
	const crcEnd = 21
	own, half := make(batch.View, len(v)), len(v)/2
	switch {
	case readOrZero(p.repair.old.log, own, p.Position+after) != nil:
	case own.CRC() == v.CRC():
		return SameBatch
	case own.CRC() != 0 && own.BaseOffset() != v.BaseOffset() && p.contains(own.BaseOffset()):
		return OtherBatch
	case bytes.Equal(own[crcEnd:], v[crcEnd:]):
		return SameBatch
	case bytes.Equal(own[half:], v[half:]):
		return SimilarBatch
	}
	return Unrecognizable
}

// IsOwn reports whether a batch continues the patch, and the log had that batch even if it was never committed. The leader epoch checkpoint is no proof,
// because corruption can hide the start of an epoch. Either the damaged header identifies the batch, or the same leader wrote the next intact batch.
func (p *Patch) IsOwn(v batch.View) bool {
	if p.Check(v, p.Next) != nil {
		return false
	}
	l, header := p.repair.l, make(batch.View, batch.HeaderSize)
	if _, corrupt := l.corruptions.At(p.To); !corrupt && p.To < l.LogEnd() && l.epochs.At(p.To) == v.Epoch() && v.BaseOffset() == p.Next {
		return true
	}
	return p.Compare(v, p.Size) == SameBatch && readOrZero(p.repair.old.log, header, p.Position+p.Size) == nil &&
		header.BaseOffset() == v.BaseOffset() && header.Epoch() == v.Epoch()
}

// Remains returns the corrupt bytes, so that they can be set aside.
func (p *Patch) Remains() (Tail, error) {
	l, file := p.repair.l, p.repair.old.log
	t := Tail{
		Partition: p.Partition, TopicID: l.TopicID(), Start: p.From, End: p.To, HighWatermark: l.HighWatermark(),
		LogDir: l.dir.FS.PathDir(l.dir.Path), disk: l.options.Disk,
	}
	info, err := l.dir.FS.Stat(file.Name())
	if errors.Is(err, errNotExist) {
		return t, nil
	}
	if err == nil && info.Size() > p.Position {
		t.ranges = []byteRange{{file: file, position: p.Position, size: min(info.Size(), p.after().Position)}}
	}
	return t, err
}

// ProducersBefore returns the state of the producers at the start of the range. It ignores the batches in earlier corrupt ranges.
func (p *Patch) ProducersBefore() ([]producer.Entry, error) {
	l := p.repair.l
	l.appending.Lock()
	all := *l.segments.Load()
	states, from, err := l.producers.statesBefore(all[0].base, p.Segment)
	l.appending.Unlock()
	if err != nil {
		return nil, err
	}
	for i := max(floor(all, from), 0); i < len(all)-1 && all[i].base < p.From; i++ {
		_, err := l.corruptions.examine(segmentState{segment: all[i], bytes: all[i].size.Load(), end: all[i+1].base}, examination{
			from: from, to: p.From, bytes: wholeSegment,
			each: func(h batchscan.Header, v batch.View) error {
				if h.Base >= p.From {
					return io.EOF
				}
				_, err := states.Replay(v)
				return err
			},
		})
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
	}
	return states.Entries(), nil
}

// Close removes the batches of the patches.
func (r *SegmentRepair) Close() {
	_ = r.spool.Invalidate()
	_ = r.l.dir.FS.Remove(r.spool.Name()) // The file may not exist, and the next Open removes a leftover.
}

// Progressed reports whether Commit would repair anything.
func (r *SegmentRepair) Progressed() bool {
	return slices.ContainsFunc(r.Patches, func(p *Patch) bool { return p.Complete() || p.Size > 0 })
}
