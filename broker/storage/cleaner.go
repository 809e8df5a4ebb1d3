package storage

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/compaction"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/producer"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// ErrRewriteAborted is returned by a compaction or a shortening that was canceled or whose segments were removed concurrently. The segments that it was
// working on are unchanged.
var ErrRewriteAborted = errors.New("compaction aborted")

// Throttle is called with the number of bytes that a compaction reads or writes, and may delay it. An error aborts the compaction.
type Throttle func(ctx context.Context, bytes int) error

// cleaning is one round of compaction of one log.
type cleaning struct {
	l           *Log
	nowMs       int64
	r           DirtyRange
	o           CleanerOptions
	out         []byte // write buffer
	throttle    Throttle
	truncations int64        // Log.truncations at the start of the round
	end         kafka.Offset // end of the offset map, or 0 for a shortening
	// space is the reservation for the segment that is being written.
	space *diskspace.Reservation
	// replaced lists the files of the replaced segments that have not been deleted yet.
	replaced []string
}

// Compact compacts the log up to the end of a dirty range (Cleaner.doClean). For each key it keeps the last record, at its original offset. It returns
// the offset up to which the log is now compacted, which is earlier than r.End if the keys do not fit in the offset map. It also returns the files of
// the replaced segments, even on error, and the caller deletes them later. The caller must not run two calls of Compact or Shorten concurrently.
//
// Compact works in steps that fit on the disk. It returns ErrNoSpace if even the smallest step does not, and ErrSegmentInUse if a read prevents it.
func (l *Log) Compact(ctx context.Context, r DirtyRange, o CleanerOptions, throttle Throttle, nowMs int64) (kafka.Offset, []string, error) {
	c := &cleaning{l: l, nowMs: nowMs, r: r, o: o, throttle: throttle}
	end, replaced, err := c.clean(ctx)
	return end, replaced, abortedIfGone(err)
}

func (c *cleaning) clean(ctx context.Context) (kafka.Offset, []string, error) {
	if err := c.begin(); err != nil {
		return 0, nil, err
	}
	offsets := compaction.NewOffsetMap(c.o.share(), c.o.load())
	offsets.Latest = c.r.First - 1
	if err := c.readKeys(ctx, offsets); err != nil {
		return 0, nil, err
	}
	end := offsets.Latest + 1
	if end == c.r.First {
		return 0, nil, fmt.Errorf("compact log %s at offset %d: the keys of one batch do not fit in %d bytes; increase log.cleaner.dedupe.buffer.size",
			c.l.options.Partition, end, c.o.share())
	}
	c.end = end
	f := &compaction.Filter{Offsets: offsets, NowMs: c.nowMs, ClockLagMs: c.r.ClockLagMs, DeleteRetentionMs: c.l.Config().DeleteRetentionMs}
	if err := c.filterSegments(ctx, f); err != nil {
		return 0, c.replaced, err
	}
	return end, c.replaced, nil
}

// begin flushes the log, so that the recovery point is past the segments to be replaced. A truncation into them then lowers the recovery point, which notifies
// the owner.
func (c *cleaning) begin() error {
	c.truncations = c.l.truncations.Load()
	if err := c.l.Flush(); err != nil {
		return err
	}
	return c.l.derived.auditAborted(*c.l.segments.Load()...)
}

// filterSegments completes f, and replaces the segments up to the end of the round with what f retains of them.
func (c *cleaning) filterSegments(ctx context.Context, f *compaction.Filter) error {
	f.End, f.Active, f.Transactions = c.r.End, c.producers(), compaction.NewTransactions()
	for from := c.l.FirstSegmentBase(); from < min(c.end, c.r.End); {
		group, next, err := c.nextGroup(ctx, from)
		if err == nil {
			err = c.cleanGroup(ctx, f, group)
		}
		if err != nil {
			return err
		}
		from = next
	}
	return nil
}

func (c *cleaning) producers() map[kafka.ProducerID]producer.Entry {
	active := map[kafka.ProducerID]producer.Entry{}
	for _, e := range c.l.producers.All() {
		active[e.ID] = e
	}
	return active
}

// readKeys builds the offset map from the dirty part of the log, or from as much of it as fits.
func (c *cleaning) readKeys(ctx context.Context, offsets *compaction.OffsetMap) error {
	aborted, err := c.l.AbortedTransactions(c.r.First, c.r.End)
	if err != nil {
		return err
	}
	transactions := compaction.NewTransactions()
	transactions.Expect(aborted)
	var keys compaction.KeyReader
	all := *c.l.segments.Load()
	for i := max(floor(all, c.r.First), 0); i < len(all)-1 && all[i].base < c.r.End; i++ {
		full := false
		err := c.read(ctx, all[i], all[i].start(), func(v batch.View) (bool, error) {
			discardable, err := transactions.Read(v)
			if err != nil || v.EndOffset() <= c.r.First {
				return err == nil, err
			}
			if !discardable && !v.Control() {
				if full, err = keys.AddKeys(v, offsets, c.r.First); full || err != nil {
					return false, err
				}
			}
			offsets.Latest = max(offsets.Latest, v.LastOffset())
			return true, nil
		})
		if full || err != nil {
			return err
		}
		offsets.Latest = max(offsets.Latest, all[i+1].base-1)
	}
	return nil
}

// read verifies the batches of a segment after a boundary, and calls each for them until it returns false.
func (c *cleaning) read(ctx context.Context, s *segment, from batchscan.Cursor, each func(batch.View) (bool, error)) error {
	if err := s.corruptionFrom(from.Position); err != nil {
		return err
	}
	f, err := s.log.Acquire()
	if err != nil {
		return err
	}
	defer s.log.Release()
	state := c.l.lockedStateOf(s)
	w := batchscan.Walk(c.l.gaps.describe(s, f, state.bytes, state.end), from)
	defer w.Release()
	for paid := from.Position; w.Position < w.Size; {
		if w.Position >= paid {
			n := min(w.Position+int64(c.o.buffer()), w.Size) - paid
			if paid += n; ctx.Err() != nil || c.throttle(ctx, int(n)) != nil {
				return ErrRewriteAborted
			}
		}
		h, v, err := w.Next()
		if err != nil {
			c.l.corruptions.confirm(err)
			return err
		}
		more, err := each(v)
		if err != nil {
			return fmt.Errorf("compact %s at position %d: %w", s.log.Name(), h.Position, err)
		}
		if !more {
			return nil
		}
	}
	return c.l.gaps.checkRead(s, w.Offset, state.end)
}

// start returns the boundary before the first batch.
func (s *segment) start() batchscan.Cursor { return batchscan.Cursor{Offset: s.base} }

// step returns how many bytes the next segment may have. If that is less than wanted, it first deletes the files that the round has replaced.
func (c *cleaning) step(wanted int64) int64 {
	disk := c.l.options.Disk
	if step := disk.Step(); step >= wanted || len(c.replaced) == 0 {
		return step
	}
	c.deleteReplaced()
	return disk.Step()
}

func (c *cleaning) deleteReplaced() {
	c.replaced = slices.DeleteFunc(c.replaced, func(path string) bool { return c.l.dir.FS.Remove(path) == nil }) // The caller retries the others.
}

// endStep releases the reservation that rewrite has made. If the disk needs space, it first deletes the replaced files.
func (c *cleaning) endStep() {
	if disk := c.l.options.Disk; disk != nil && disk.Refresh().Shortfall() > 0 {
		c.deleteReplaced()
	}
	c.space.Release()
	c.space = nil
}

// replace swaps in a segment for a group.
func (c *cleaning) replace(s *segment, group []*segment, purgedEnd kafka.Offset) error {
	paths, err := c.swap(s, group, purgedEnd)
	c.replaced = append(c.replaced, paths...)
	return err
}

// nextGroup returns the segments from a base offset on that become one segment, and the offset after them. A group exceeds neither the size limits of a
// segment (Cleaner.groupSegmentsBySize) nor one step.
func (c *cleaning) nextGroup(ctx context.Context, from kafka.Offset) (group []*segment, next kafka.Offset, err error) {
	first, config := c.l.segmentAt(from), c.l.Config()
	if first.base != from || first == c.l.active() {
		return nil, 0, ErrRewriteAborted
	}
	if first, err = c.fit(ctx, first, 0); err != nil {
		return nil, 0, err
	}
	all := *c.l.segments.Load()
	at := slices.Index(all, first)
	if at < 0 || at == len(all)-1 {
		return nil, 0, ErrRewriteAborted
	}
	limit := min(config.SegmentBytes, c.step(min(config.SegmentBytes, sizeOf(all[at:len(all)-1]))))
	var bytes, offsets, times int64
	for i, s := range all[at : len(all)-1] {
		end := all[at+i+1].base
		bytes += s.size.Load()
		offsets += s.offsets.Bytes()
		times += s.times.Bytes()
		if i > 0 && (s.base >= min(c.end, c.r.End) || bytes > limit || max(offsets, times) > config.IndexBytes || end-1-from > math.MaxInt32) {
			break
		}
		group, next = append(group, s), end
	}
	return group, next, nil
}

// rewrite reserves the disk space for a group of segments without its first bytes, and creates the .cleaned files of a segment with a base offset. It makes
// them durable once fill has written the batches, and removes them after an error. The caller must call endStep.
func (c *cleaning) rewrite(base kafka.Offset, group []*segment, skipped int64, fill func(*segment) error) (_ *segment, err error) {
	if c.space, err = c.l.options.Disk.Reserve(diskspace.Reclaim, sizeOf(group)-skipped); err != nil {
		return nil, err
	}
	s, err := createSegment(c.l.dir, base, logfile.Cleaned, c.nowMs)
	if err != nil {
		return nil, err
	}
	if err = fill(s); err == nil {
		err = errors.Join(s.indexLastBatch(), s.finish())
	}
	if err != nil {
		return nil, errors.Join(err, s.remove())
	}
	s.inheritArrival(group...)
	s.createdMs = group[len(group)-1].createdMs
	return s, nil
}

// cleanGroup writes the surviving records of a group of segments to one new segment, which then replaces the group.
func (c *cleaning) cleanGroup(ctx context.Context, f *compaction.Filter, group []*segment) error {
	defer c.endStep()
	f.PurgeLimit, f.PurgedEnd = c.l.deletions.purgeLimit(), 0
	cleaned, err := c.rewrite(group[0].base, group, 0, func(to *segment) error {
		f.Transactions.Ended = to.aborted.Add
		for _, s := range group {
			if err := c.cleanSegment(ctx, f, s, to); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return c.replace(cleaned, group, f.PurgedEnd)
}

// cleanSegment appends the surviving records of segment s to segment to.
func (c *cleaning) cleanSegment(ctx context.Context, f *compaction.Filter, s, to *segment) error {
	aborted, err := c.l.AbortedTransactions(s.base, c.l.lockedStateOf(s).end)
	if err != nil {
		return err
	}
	f.Transactions.Expect(aborted)
	return c.copy(ctx, s, s.start(), to, f.Append)
}

// copy appends what filter retains of the batches of segment s after a boundary to segment to.
func (c *cleaning) copy(ctx context.Context, s *segment, from batchscan.Cursor, to *segment, filter func([]byte, batch.View) ([]byte, error)) error {
	err := c.read(ctx, s, from, func(v batch.View) (_ bool, err error) {
		if c.out, err = filter(c.out, v); err != nil {
			return false, fmt.Errorf("batch at offset %d: %w", v.BaseOffset(), err)
		}
		if len(c.out) >= c.o.buffer() {
			err = c.write(ctx, to)
		}
		return err == nil, err
	})
	if err != nil {
		return err
	}
	return c.write(ctx, to)
}

// write appends the buffered batches to a segment.
func (c *cleaning) write(ctx context.Context, to *segment) error {
	if len(c.out) == 0 {
		return nil
	}
	if err := c.throttle(ctx, len(c.out)); err != nil {
		return ErrRewriteAborted
	}
	if err := to.append(c.out, c.l.Config().IndexIntervalBytes); err != nil {
		return err
	}
	to.size.Add(int64(len(c.out)))
	c.space.Wrote(int64(len(c.out)))
	c.out = c.out[:0]
	return nil
}

// indexLastBatch gives the last batch of a compacted segment an index entry. A gap may follow that batch, so nothing else confirms its offset, or tells the
// file from an earlier version of the same size.
func (s *segment) indexLastBatch() error {
	end, err := s.endBefore(s.size.Load())
	if err != nil {
		return err
	}
	h, _, err := s.find(end - 1)
	if err != nil || h.Position == 0 || s.indexed(h) {
		return err
	}
	return s.offsets.Add(h.Last, h.Position)
}

// finish makes a rewritten segment durable.
func (s *segment) finish() error {
	if err := s.seal(); err != nil {
		return err
	}
	if err := errors.Join(s.log.Sync(), s.offsets.File().Sync(), s.times.File().Sync(), s.aborted.Sync()); err != nil {
		return err
	}
	s.synced.Store(s.size.Load())
	return nil
}
