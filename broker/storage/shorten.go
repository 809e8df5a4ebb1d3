package storage

import (
	"context"
	"errors"

	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// Retention and DeleteRecords remove only entire segments, and most logs in a small or quiet cluster have just one. On a disk that is low on space,
// the first segment of a log is therefore shortened. The part to keep is copied to a new segment with the same base offset, which replaces the
// original in the same way as a compacted segment (see swap). The remaining batches keep their offsets and bytes, so the replicas do not diverge,
// regardless of which disks are low on space.

// minFreed is the minimum number of bytes by which a segment is shortened. Less is not worth the fsyncs.
const minFreed = 64 << 10

// excess describes the prefix of a log's first segment that can be deleted.
type excess struct {
	segment     *segment
	start       kafka.Offset // log start offset after the deletion
	bytes       int64        // length of the prefix
	aged        int64        // position from which only retention.ms justifies the deletion
	rest        int64        // number of bytes that must be copied
	truncations int64        // Log.truncations when the excess was computed
}

// worthwhile reports whether shortening frees at least minFreed bytes, and at least as many as it writes.
func (x excess) worthwhile() bool { return x.bytes >= max(minFreed, x.rest) }

// findExcess applies the rules of countOld to the batches of the first segment. The size rule may keep up to index.interval.bytes plus one batch more
// than retention.bytes.
func (l *Log) findExcess(nowMs int64) (excess, error) {
	c, start, firstUnexpired := l.Config(), l.LogStart(), noRecord
	if c.Delete && c.RetentionMs >= 0 {
		// If corruption hides the age of the records, only the other rules apply.
		if found, err := l.OffsetForTimestamp(nowMs - c.RetentionMs); err == nil {
			firstUnexpired = found
		}
	}
	l.appending.Lock()
	defer l.appending.Unlock()
	all := *l.segments.Load()
	s := all[0]
	if l.check() != nil || s.size.Load() < minFreed {
		return excess{}, nil
	}
	if beyond := sizeOf(all) - c.RetentionBytes; c.Delete && c.RetentionBytes >= 0 && beyond > 0 {
		e, err := s.offsets.before(beyond)
		if err != nil {
			return excess{segment: s}, err
		}
		start = max(start, e.last)
	}
	f, err := s.log.acquire()
	if err != nil {
		return excess{}, err
	}
	defer s.log.release()
	hw := l.HighWatermark()
	aged, _, err := s.truncationPoint(f, min(start, hw))
	if err != nil {
		return excess{segment: s}, err
	}
	position, end, err := s.truncationPoint(f, min(max(start, firstUnexpired.Offset), hw))
	x := excess{segment: s, start: max(l.LogStart(), end), bytes: position, aged: aged, rest: s.size.Load() - position, truncations: l.truncations.Load()}
	if d := s.corruption.Load(); d != nil && d.Position >= position {
		return excess{}, err // The remainder is corrupt and cannot be copied.
	}
	return x, err
}

// keepUntimed shrinks x to exclude records that only retention.ms would delete but that have no timestamp, because their age is unknown (see
// lastWritten). The age of everything after a corrupt batch is also unknown.
func (l *Log) keepUntimed(x excess) (excess, error) {
	f, err := x.segment.log.acquire()
	if err != nil {
		return excess{}, err
	}
	defer x.segment.log.release()
	w := walk(f, x.segment.log.name())
	defer w.done()
	for position := x.aged; position < x.bytes; {
		h, err := w.next(position, x.bytes)
		if isCorrupt(err) {
			return excess{}, nil
		}
		if err != nil {
			return excess{}, err
		}
		if h.maxTimestamp < 0 {
			x.start, x.rest, x.bytes = max(l.LogStart(), h.base), x.rest+x.bytes-position, position
			break
		}
		position = h.end()
	}
	return x, nil
}

// shorten deletes the excess of the first segment of a log whose disk is low on space. If that is not possible now, the next retention check tries
// again.
func (d *Dirs) shorten(ctx context.Context, e *logEntry, l *Log) {
	x, err := l.findExcess(d.wallMs())
	if errors.Is(err, errIndex) {
		err = l.reindex(x.segment, err) // The next check uses the rebuilt index.
		x = excess{}
	}
	if err == nil && x.worthwhile() {
		x, err = l.keepUntimed(x)
	}
	if err != nil || !x.worthwhile() || !e.parent.disk.Borrow(x.rest) {
		return
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	d.mu.Lock()
	claimed := d.claim(l, stop)
	d.mu.Unlock()
	if !claimed {
		return
	}
	defer d.doneCleaning(l)
	switch err := d.replaceFirst(ctx, e, l, x); {
	case isFull(err):
		d.reportExhaustion(e.parent, "retention is paused", err)
	case err != nil && !errors.Is(err, errCleaningStopped) && l.Err() == nil:
		d.o.Logger.Warn("cannot shorten segment to free disk space", "partition", e.partition.String(), "error", err)
	}
}

// replaceFirst replaces the first segment of a log with the part of it that must be kept.
func (d *Dirs) replaceFirst(ctx context.Context, e *logEntry, l *Log, x excess) error {
	c := &cleaning{l: l, nowMs: d.wallMs(), truncations: x.truncations, throttle: func(ctx context.Context, _ int) error { return ctx.Err() }}
	if err := l.prepareShorten(x, c.nowMs); err != nil {
		return err
	}
	if x.rest == 0 {
		d.deleteOld(e, l)
		return nil
	}
	// Persist the log start offset and the recovery point first. After a crash, the log then keeps its new start offset and recovery starts after this
	// segment, from a snapshot that still contains the producers of the deleted records.
	if err := l.Flush(); err != nil {
		return err
	}
	for _, name := range []string{checkpoint.LogStart, checkpoint.RecoveryPoint} {
		if err := d.writeCheckpoint(e.parent, name, false); err != nil {
			return err
		}
	}
	paths, err := c.shorten(ctx, x)
	d.scheduleFileDeletes(e.parent, paths, l.Config().FileDeleteDelayMs)
	if err != nil {
		return err
	}
	d.runPendingDeletes() // The next log may need the space.
	d.o.Logger.Info("shortened segment due to retention", "partition", e.partition.String(), "log_start", int64(l.LogStart()),
		"bytes", x.bytes)
	return nil
}

// prepareShorten rolls the log if the segment to shorten is active, and advances the log start offset.
func (l *Log) prepareShorten(x excess, nowMs int64) error {
	if l.active() == x.segment {
		if err := l.Roll(nowMs); err != nil {
			return err
		}
	}
	l.appending.Lock()
	defer l.appending.Unlock()
	if l.truncations.Load() != x.truncations {
		return errCleaningStopped
	}
	l.moveStart(x.start)
	return nil
}

// shorten copies the remainder of a segment to a new segment and swaps it in. It returns the replaced files.
func (c *cleaning) shorten(ctx context.Context, x excess) ([]string, error) {
	l, s := c.l, x.segment
	all := *l.segments.Load()
	if len(all) < 2 || all[0] != s {
		return nil, errCleaningStopped
	}
	aborted, err := l.AbortedTransactions(x.start, all[1].base)
	if err != nil {
		return nil, err
	}
	if err := l.checkRest(x); err != nil {
		return nil, err
	}
	short, err := createSegment(l.files, l.dir, s.base, cleanedSuffix, c.nowMs)
	if err != nil {
		return nil, err
	}
	for _, a := range aborted {
		if a.Last < all[1].base && err == nil {
			err = short.aborted.add(a)
		}
	}
	if err == nil {
		err = c.copyFrom(ctx, s, x.bytes, short)
	}
	if err == nil {
		err = c.finish(short)
	}
	if err != nil {
		return nil, errors.Join(err, short.remove())
	}
	short.modified, short.createdMs = s.modified, s.createdMs
	return c.swap(short, all[:1])
}

// copyFrom appends the batches of segment s, starting at position, to segment to.
func (c *cleaning) copyFrom(ctx context.Context, s *segment, position int64, to *segment) error {
	err := c.read(ctx, s, position, func(v batch.View) (bool, error) {
		c.out = append(c.out, v...)
		if len(c.out) < c.o.buffer() {
			return true, nil
		}
		err := c.write(ctx, to)
		return err == nil, err
	})
	if err != nil {
		return err
	}
	return c.write(ctx, to)
}

// checkRest scans the part to be copied for corruption and records any that it finds. A corrupt segment is not shortened.
func (l *Log) checkRest(x excess) error {
	f, err := x.segment.log.acquire()
	if err != nil {
		return err
	}
	defer x.segment.log.release()
	w := walk(f, x.segment.log.name())
	defer w.done()
	for position, size := x.bytes, x.segment.size.Load(); position < size; {
		h, err := w.next(position, size)
		if isCorrupt(err) {
			l.recordCorruption(x.segment, err, x.start)
		}
		if err != nil {
			return err
		}
		position = h.end()
	}
	return nil
}
