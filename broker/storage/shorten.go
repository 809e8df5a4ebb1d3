package storage

import (
	"context"
	"errors"

	"kvorum/broker/deletion"
	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/index"
	"kvorum/internal/kafka"
)

// Retention and DeleteRecords remove only entire segments, and most logs in a small or quiet cluster have just one. On a disk that needs space,
// the first segment of a log is therefore shortened. The part to keep is copied to a new segment with the same base offset, which replaces the
// original in the same way as a compacted segment (see swap). The remaining batches keep their offsets and bytes, so the replicas do not diverge,
// regardless of which disks are low on space.

// minFreed is the minimum number of bytes by which a segment is shortened. Less is not worth the fsyncs.
const minFreed = 64 << 10

// Excess describes the prefix of a log's first segment that can be deleted.
type Excess struct {
	selection
	segment *segment
	start   kafka.Offset // offset after the prefix
	Bytes   int64        // length of the prefix
	aged    int64        // position from which only retention.ms justifies the deletion
	Rest    int64        // number of bytes that must be copied
}

// worthwhile reports whether shortening frees at least minFreed bytes, and at least as many as it writes.
func (x Excess) worthwhile() bool { return x.Bytes >= max(minFreed, x.Rest) }

// FindExcess returns the prefix of the first segment that retention no longer covers. ok is false if the prefix is too small to be worth deleting, or
// cannot be determined now. To delete the prefix, obtain a permit, and call PrepareShorten and then Shorten. A tiered log has no excess,
// because only the leader's remote retention may advance its log start offset.
func (l *Log) FindExcess(nowMs int64) (x Excess, ok bool) {
	if !l.tiering.IsLocal() {
		return Excess{}, false
	}
	x, err := l.measureExcess(nowMs)
	if errors.Is(err, index.ErrCorrupt) {
		err = l.derived.reindex(x.segment, err) // The next check uses the rebuilt index.
		x = Excess{}
	}
	if err == nil && x.worthwhile() {
		x, err = l.keepUntimed(x)
	}
	return x, err == nil && x.worthwhile()
}

// measureExcess applies the rules of retention to the batches of the first segment. The size rule may keep up to index.interval.bytes plus one batch more
// than retention.bytes.
func (l *Log) measureExcess(nowMs int64) (Excess, error) {
	selected, start, firstUnexpired := l.newSelection(nowMs), l.deletions.ProvenStart(), noRecord
	policy := selected.policy
	if policy.Ms >= 0 && start == l.LogStart() { // The search skips the records that an unproven log start offset hides.
		// If corruption hides the age of the records, only the other rules apply.
		if found, err := l.firstUnexpired(l.FirstSegmentBase()+1, policy, nowMs); err == nil {
			firstUnexpired = found
		}
	}
	l.appending.Lock()
	defer l.appending.Unlock()
	all := *l.segments.Load()
	s := all[0]
	if l.check() != nil || s.size.Load() < minFreed {
		return Excess{}, nil
	}
	if beyond := sizeOf(all) - policy.Bytes; policy.Bytes >= 0 && beyond > 0 {
		e, err := s.offsets.Before(beyond)
		if err != nil {
			return Excess{segment: s}, err
		}
		start = max(start, e.Last)
	}
	hw := l.HighWatermark()
	aged, _, err := s.truncationPoint(min(start, hw))
	if err != nil {
		return Excess{segment: s}, err
	}
	position, end, err := s.truncationPoint(min(max(start, firstUnexpired.Offset), hw))
	x := Excess{selection: selected, segment: s, start: end, Bytes: position, aged: aged, Rest: s.size.Load() - position}
	if s.corruptionFrom(position) != nil {
		return Excess{}, err // The remainder is corrupt and cannot be copied.
	}
	return x, err
}

// keepUntimed shrinks x to exclude records that only retention.ms would delete but that have no timestamp, because their age is unknown.
// The age of everything after a corrupt batch is also unknown.
func (l *Log) keepUntimed(x Excess) (Excess, error) {
	f, err := x.segment.log.Acquire()
	if err != nil {
		return Excess{}, err
	}
	defer x.segment.log.Release()
	for h, err := range batchscan.Each(f, x.segment.log.Name(), x.aged, x.Bytes) {
		if batchscan.IsCorrupt(err) {
			return Excess{}, nil
		}
		if err != nil {
			return Excess{}, err
		}
		if h.MaxTimestamp < 0 {
			x.start, x.Rest, x.Bytes = h.Base, x.Rest+x.Bytes-h.Position, h.Position
			break
		}
	}
	return x, nil
}

// PrepareShorten advances the log start offset over the part of an excess that has also expired at the time of the permit, and returns that part. It rolls
// the log if the segment to shorten is active.
func (l *Log) PrepareShorten(x Excess, permit deletion.Permit) (Excess, error) {
	if permit.NowMs < x.atMs {
		earlier, ok := l.FindExcess(permit.NowMs)
		if !ok || earlier.segment != x.segment {
			return x, ErrRewriteAborted
		}
		if earlier.start < x.start {
			earlier.selection = x.selection
			x = earlier
		}
	}
	if l.active() == x.segment && l.stands(x.selection) {
		if err := l.Roll(x.atMs); err != nil {
			return x, err
		}
	}
	l.appending.Lock()
	defer l.appending.Unlock()
	if !l.stands(x.selection) || !l.tiering.IsLocal() {
		return x, ErrRewriteAborted
	}
	return x, l.deletions.expireBelow(x.start, x.policy, permit)
}

// Shorten copies the remainder of a segment to a new segment and swaps it in. It returns the replaced files, which the caller deletes later. Between
// PrepareShorten and Shorten, the caller must flush the log and durably checkpoint its log start offset and its recovery point.
func (l *Log) Shorten(ctx context.Context, x Excess, nowMs int64) ([]string, error) {
	c := &cleaning{l: l, nowMs: nowMs, truncations: x.truncations, throttle: func(ctx context.Context, _ int) error { return ctx.Err() }}
	paths, err := c.shorten(ctx, x)
	return paths, abortedIfGone(err)
}

func (c *cleaning) shorten(ctx context.Context, x Excess) ([]string, error) {
	if all := *c.l.segments.Load(); len(all) < 2 || all[0] != x.segment {
		return nil, ErrRewriteAborted
	}
	if x.Rest == 0 {
		return c.l.dropShortened(x)
	}
	s, err := c.fit(ctx, x.segment, x.Bytes)
	if err != nil {
		return nil, err
	}
	short, err := c.copySuffix(ctx, s, batchscan.Cursor{Position: x.Bytes, Offset: x.start}, s.base)
	if err == nil {
		err = c.replace(short, []*segment{s}, 0)
	}
	c.endStep()
	return c.replaced, err
}

// dropShortened removes a first segment of which nothing remains.
func (l *Log) dropShortened(x Excess) ([]string, error) {
	l.appending.Lock()
	defer l.appending.Unlock()
	if all := *l.segments.Load(); l.check() != nil || len(all) < 2 || all[0] != x.segment || all[1].base > l.LogStart() {
		return nil, ErrRewriteAborted
	}
	return l.deleteLocalSegments(1)
}
