package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/filecache"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// Commit replaces the segment with a verified copy that has the patches. What they do not cover keeps its corrupt bytes. purgedEnd is above every tombstone
// and transaction marker that the patches may lack, or 0.
func (r *SegmentRepair) Commit(ctx context.Context, purgedEnd kafka.Offset, nowMs int64) error {
	l := r.l
	space, err := l.options.Disk.Reserve(diskspace.Reclaim, r.old.bytes+r.spooled)
	if err != nil {
		return fmt.Errorf("write a copy of %s: %w", r.old.log.Name(), err)
	}
	defer space.Release()
	if err := l.Flush(); err != nil { // Neither a roll marker nor the write-ahead log may refer to the old file.
		return err
	}
	if err := errors.Join(r.revealEpochs(), r.explainGaps()); err != nil {
		return abortedIfGone(err)
	}
	s, err := createSegment(l.dir, r.old.base, logfile.Cleaned, nowMs)
	if err != nil {
		return err
	}
	if err = r.write(ctx, s, space); err == nil {
		err = r.verify(ctx, s)
	}
	if err == nil {
		err = r.swap(s, purgedEnd, nowMs)
	}
	if err == nil {
		err = l.producers.Resume()
	}
	if err != nil && !r.swapped {
		err = errors.Join(err, s.remove())
	}
	return abortedIfGone(err)
}

// explainGaps makes the gaps of the patches legal. Their source has explained them, or an operator has skipped them.
func (r *SegmentRepair) explainGaps() error {
	var end kafka.Offset
	for _, p := range r.Patches {
		if p.dense < p.Next {
			end = p.Next
		}
	}
	return r.l.exclusively(r.old.segment, func(*segment) error { return r.l.gaps.explain(end) })
}

// write writes the new segment file.
func (r *SegmentRepair) write(ctx context.Context, s *segment, space *diskspace.Reservation) error {
	var parts []byteRange
	var position, written int64
	for _, p := range r.Patches {
		parts = append(parts, byteRange{r.old.log, position, p.Position}, byteRange{r.spool, p.start, p.start + p.Size})
		written += max(p.Position-position, 0) + p.Size
		if position = p.after().Position; !p.Complete() && !r.old.foreign.Load() {
			position = min(position, p.Position+p.Size)
		}
		p.resumes = written + p.after().Position - position
	}
	out, err := s.log.Acquire()
	if err != nil {
		return err
	}
	defer s.log.Release()
	buf := make([]byte, 256<<10)
	for _, part := range append(parts, byteRange{r.old.log, position, r.old.bytes}) {
		for ; part.position < part.size; part.position += int64(len(buf)) {
			data, at := buf[:min(int64(len(buf)), part.size-part.position)], s.size.Load()
			if err := errors.Join(ctx.Err(), readOrZero(part.file, data, part.position)); err != nil {
				return err
			}
			if _, err := out.WriteAt(data, at); err != nil {
				return err
			}
			s.log.Appended(at, len(data))
			s.size.Add(int64(len(data)))
			space.Wrote(int64(len(data)))
		}
	}
	if s.size.Load() > math.MaxInt32 {
		return fmt.Errorf("the repaired segment %s would exceed 2 GiB", r.old.log.Name())
	}
	if err := s.log.Sync(); err != nil {
		return err
	}
	vfs.DropCache(out, 0) // The verification must read the device.
	return nil
}

// readOrZero fills data from a file, with zeros for the bytes that are unreadable or beyond its end.
func readOrZero(file *filecache.File, data []byte, position int64) error {
	f, err := file.Acquire()
	if err != nil {
		return err
	}
	defer file.Release()
	n, err := vfs.ZeroUnreadable(f).ReadAt(data, position)
	if clear(data[n:]); errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// verify indexes the new segment, and fails if anything is corrupt that the patches cover or that was intact.
func (r *SegmentRepair) verify(ctx context.Context, s *segment) error {
	e := examination{from: s.base, bytes: wholeSegment}
	// The batch after a remaining range gets an index entry. Without one, the intact batches between two such ranges could be mistaken for a record's value.
	resumes := map[batchscan.Cursor]bool{}
	for _, p := range r.Patches {
		if !p.Complete() {
			e.missing = append(e.missing, p.Next)
			resumes[batchscan.Cursor{Position: p.resumes, Offset: p.To}] = true
		}
	}
	e.confirmed = func(h batchscan.Header) bool { return resumes[batchscan.Cursor{Position: h.Position, Offset: h.Base}] }
	interval := r.l.Config().IndexIntervalBytes
	e.each = func(h batchscan.Header, _ batch.View) error {
		if e.confirmed(h) && h.Position > 0 {
			s.sinceIndex = interval + 1
		}
		return errors.Join(ctx.Err(), s.indexBatch(h, interval))
	}
	left, err := r.l.corruptions.examine(segmentState{segment: s, bytes: s.size.Load(), end: r.old.end}, e)
	if err != nil {
		return err
	}
	for i, c := range left {
		at := slices.IndexFunc(r.Patches, func(p *Patch) bool { return p.Next <= c.From && c.From < p.To })
		if at < 0 {
			r.old.surveyed.Store(false)
			return fmt.Errorf("verify the repaired segment: %w", c.Err)
		}
		left[i].File, left[i].Err = r.Patches[at].File, r.Patches[at].Err
		s.unread, s.unindexed = left[i].Err, left[i].Err
	}
	s.damage.Store(&left)
	s.surveyed.Store(true)
	return s.finish()
}

// swap renames the new files over the old ones. The old indexes are removed first, so a crash leaves one of the two segment files, with its own indexes or
// with none. The transaction index has no positions, and remains valid.
func (r *SegmentRepair) swap(s *segment, purgedEnd kafka.Offset, nowMs int64) error {
	l, old := r.l, r.old.segment
	l.flushing.Lock()
	defer l.flushing.Unlock()
	if err := l.dir.releaseWAL(); err != nil {
		return err
	}
	l.appending.Lock()
	defer l.appending.Unlock()
	unchanged := slices.EqualFunc(old.corruptions(), r.Patches, func(c Corruption, p *Patch) bool { return c.From == p.From && c.To == p.To })
	if !l.current(r.old) || old.size.Load() != r.old.bytes || !unchanged {
		return ErrRewriteAborted
	}
	defer l.derived.abandonReplacement()
	err := l.derived.beginReplacement(s, r.old.end)
	for _, c := range s.corruptions() {
		err = errors.Join(err, l.corruptions.mark(c))
	}
	err = errors.Join(err, r.inheritCompaction(nowMs))
	if purgedEnd > 0 {
		err = errors.Join(err, l.deletions.setPurge(l.deletions.current().Purge.Complete(purgedEnd, l.deletions.purgeSalt(nowMs))))
	}
	if err != nil && !vfs.SyncFailed(err) {
		return err
	}
	if err == nil {
		err = r.replace(s)
	}
	if err != nil {
		return l.fail(fmt.Errorf("swap in repaired segment: %w", err))
	}
	return nil
}

// replace implements swap. After an error, the log must go offline.
func (r *SegmentRepair) replace(s *segment) error {
	l, old := r.l, r.old.segment
	s.aborted, s.createdMs = old.aborted, old.createdMs
	s.inheritArrival(old)
	l.derived.retryAborted() // No read of the repaired segment may get an earlier failure.
	next := slices.Clone(*l.segments.Load())
	next[slices.Index(next, old)] = s
	l.segments.Store(&next)
	r.swapped = true
	err := old.log.Invalidate()
	for _, h := range []*filecache.File{old.offsets.File(), old.times.File()} {
		err = errors.Join(err, h.Invalidate())
		if failure := l.dir.FS.Remove(h.Name()); !errors.Is(failure, errNotExist) {
			err = errors.Join(err, failure)
		}
	}
	for _, step := range [][]*filecache.File{nil, {s.log}, {s.offsets.File(), s.times.File()}} {
		for _, h := range step {
			if err == nil {
				err = h.Rename(strings.TrimSuffix(h.Name(), logfile.Cleaned))
			}
		}
		if err == nil {
			err = l.dir.Sync()
		}
	}
	if err != nil {
		return err
	}
	return errors.Join(l.derived.endReplacement(), l.corruptions.dropMarkers())
}
