package storage

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/compaction"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/producer"
	"kvorum/broker/storage/tier"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// ErrRewriteAborted is returned by a compaction or a shortening that was canceled or whose segments were removed concurrently. The segments that it was
// working on are unchanged.
var ErrRewriteAborted = errors.New("compaction aborted")

// DirtyRange is the part of a log that a compaction would process (LogToClean).
type DirtyRange struct {
	First kafka.Offset // first dirty offset
	End   kafka.Offset // base offset of the first uncleanable segment
	// CleanBytes is the size before First, and DirtyBytes is the size between First and End.
	CleanBytes, DirtyBytes int64
	// ClockLagMs is how far the time of the compaction may be behind. It extends new delete horizons, which a correct clock will judge.
	ClockLagMs int64
	// overdue is true if a dirty record is older than max.compaction.lag.ms.
	overdue bool
}

// Ratio returns the dirty ratio of the log.
func (r DirtyRange) Ratio() float64 {
	if r.CleanBytes+r.DirtyBytes == 0 {
		return 0
	}
	return float64(r.DirtyBytes) / float64(r.CleanBytes+r.DirtyBytes)
}

// Due reports whether the log should be compacted now.
func (r DirtyRange) Due(c LogConfig) bool {
	return r.DirtyBytes > 0 && (r.overdue || r.Ratio() > c.MinCleanableDirtyRatio)
}

// DirtyRange returns the range to compact (LogCleanerManager.cleanableOffsets). checkpoint is the offset that the previous round reached, or NoOffset. The
// range excludes the active segment, unstable records, and everything from the first segment that has a record younger than min.compaction.lag.ms.
func (l *Log) DirtyRange(checkpoint kafka.Offset, nowMs int64) (DirtyRange, error) {
	l.appending.Lock()
	defer l.appending.Unlock()
	all, c := *l.segments.Load(), l.Config()
	r := DirtyRange{First: checkpoint}
	if start := l.LogStart(); r.First < start || r.First > l.LogEnd() {
		r.First = start
	}
	if s := l.tiering.State(); s != tier.Local && s != tier.Entering { // The log is tiered, and its config may be out of date.
		return r, nil
	}
	closed := all[:len(all)-1]
	limit := min(l.LastStable(), all[len(all)-1].base)
	oldest := int64(math.MaxInt64)
	for _, s := range closed[max(floor(closed, r.First), 0):] {
		if c.MinCompactionLagMs > 0 {
			t, err := l.lastWritten(s)
			if err != nil {
				return r, err
			}
			if t > nowMs-c.MinCompactionLagMs {
				limit = min(limit, s.base)
			}
		}
		if s.size.Load() == 0 {
			continue
		}
		t, err := l.firstWritten(s)
		if err != nil {
			return r, err
		}
		if t > 0 {
			oldest = min(oldest, t)
		}
	}
	r.overdue = oldest < nowMs-max(c.MaxCompactionLagMs, 0)
	limit = max(limit, r.First)
	r.End = all[len(all)-1].base
	for i, s := range closed {
		if next := all[i+1].base; next > limit {
			r.End = s.base
			break
		}
		if s.base < r.First {
			r.CleanBytes += s.size.Load()
		} else {
			r.DirtyBytes += s.size.Load()
		}
	}
	if r.End < r.First { // The range lies within one segment, so there is nothing to do.
		r.DirtyBytes, r.overdue = 0, false
	}
	return r, nil
}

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
}

// Compact compacts the log up to the end of a dirty range (Cleaner.doClean). For each key it keeps the last record, at its original offset. It returns
// the offset up to which the log is now compacted, which is earlier than r.End if the keys do not fit in the offset map. It also returns the files of
// the replaced segments, even on error, and the caller deletes them later. The caller must not run two calls of Compact or Shorten concurrently.
func (l *Log) Compact(ctx context.Context, r DirtyRange, o CleanerOptions, throttle Throttle, nowMs int64) (kafka.Offset, []string, error) {
	c := &cleaning{l: l, nowMs: nowMs, r: r, o: o, throttle: throttle}
	end, replaced, err := c.clean(ctx)
	return end, replaced, abortedIfGone(err)
}

func (c *cleaning) clean(ctx context.Context) (kafka.Offset, []string, error) {
	// Flush first so that the recovery point is past the segments to be replaced. A truncation into them then lowers the recovery point, which notifies
	// the owner.
	c.truncations = c.l.truncations.Load()
	if err := c.l.Flush(); err != nil {
		return 0, nil, err
	}
	if err := c.l.derived.auditAborted(*c.l.segments.Load()...); err != nil {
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
	var replaced []string
	f := &compaction.Filter{Offsets: offsets, NowMs: c.nowMs, DeleteRetentionMs: c.l.Config().DeleteRetentionMs, End: c.r.End, Active: c.producers()}
	f.Transactions, f.ClockLagMs = compaction.NewTransactions(), c.r.ClockLagMs
	for _, group := range c.groups(end) {
		paths, err := c.cleanGroup(ctx, f, group)
		replaced = append(replaced, paths...)
		if err != nil {
			return 0, replaced, err
		}
	}
	return end, replaced, nil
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
		err := c.read(ctx, all[i], 0, func(v batch.View) (bool, error) {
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

// read verifies the batches of a segment from a position on, and calls each for them until it returns false.
func (c *cleaning) read(ctx context.Context, s *segment, position int64, each func(batch.View) (bool, error)) error {
	if err := s.corruptionFrom(position); err != nil {
		return err
	}
	f, err := s.log.Acquire()
	if err != nil {
		return err
	}
	defer s.log.Release()
	state := c.l.lockedStateOf(s)
	w := batchscan.Walk(c.l.gaps.describe(s, f, state.bytes, state.end), batchscan.Cursor{Position: position, Offset: s.base})
	defer w.Release()
	for paid := position; w.Position < w.Size; {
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

// groups divides the segments before end into groups that each become one segment. No group exceeds the size limits of a segment
// (Cleaner.groupSegmentsBySize).
func (c *cleaning) groups(end kafka.Offset) [][]*segment {
	all, config := *c.l.segments.Load(), c.l.Config()
	var groups [][]*segment
	var bytes, offsets, times int64
	for i, s := range all[:len(all)-1] {
		if s.base >= min(end, c.r.End) {
			break
		}
		size, o, t := s.size.Load(), s.offsets.Bytes(), s.times.Bytes()
		last := len(groups) - 1
		if last >= 0 && bytes+size <= config.SegmentBytes && offsets+o <= config.IndexBytes && times+t <= config.IndexBytes &&
			all[i+1].base-1-groups[last][0].base <= math.MaxInt32 {
			groups[last] = append(groups[last], s)
			bytes, offsets, times = bytes+size, offsets+o, times+t
		} else {
			groups = append(groups, []*segment{s})
			bytes, offsets, times = size, o, t
		}
	}
	return groups
}

// cleanGroup writes the surviving records of a group of segments to one new segment, which then replaces the group.
func (c *cleaning) cleanGroup(ctx context.Context, f *compaction.Filter, group []*segment) ([]string, error) {
	l := c.l
	cleaned, err := createSegment(l.dir, group[0].base, logfile.Cleaned, c.nowMs)
	if err != nil {
		return nil, err
	}
	f.PurgeLimit, f.PurgedEnd = l.deletions.purgeLimit(), 0
	f.Transactions.Ended = func(a AbortedTransaction) error { return cleaned.aborted.Add(a) }
	for _, s := range group {
		if err = c.cleanSegment(ctx, f, s, cleaned); err != nil {
			break
		}
	}
	if err == nil {
		err = errors.Join(cleaned.indexLastBatch(), cleaned.finish())
	}
	if err != nil {
		return nil, errors.Join(err, cleaned.remove())
	}
	cleaned.modified, cleaned.createdMs = group[len(group)-1].modified, group[len(group)-1].createdMs
	return c.swap(cleaned, group, f.PurgedEnd)
}

// cleanSegment appends the surviving records of segment s to segment to.
func (c *cleaning) cleanSegment(ctx context.Context, f *compaction.Filter, s, to *segment) error {
	aborted, err := c.l.AbortedTransactions(s.base, c.l.lockedStateOf(s).end)
	if err != nil {
		return err
	}
	f.Transactions.Expect(aborted)
	return c.copy(ctx, s, 0, to, f.Append)
}

// copy appends what filter retains of the batches of segment s, starting at position, to segment to.
func (c *cleaning) copy(ctx context.Context, s *segment, position int64, to *segment, filter func([]byte, batch.View) ([]byte, error)) error {
	err := c.read(ctx, s, position, func(v batch.View) (_ bool, err error) {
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

// swap replaces a group of segments with the compacted segment (UnifiedLog.replaceSegments) and returns the .deleted files. It first renames the new
// files to .swap and makes those names durable. Only then does it rename the old files to .deleted and remove the .swap suffix. Open discards
// .cleaned files and lets .swap files replace the segments in their offset range, so a crash leaves either all of the old data or all of the new
// data. purgedEnd is above every tombstone and marker that the new segment lacks, or 0 if it lacks none.
func (c *cleaning) swap(cleaned *segment, group []*segment, purgedEnd kafka.Offset) (paths []string, err error) {
	l := c.l
	l.flushing.Lock()
	defer l.flushing.Unlock()
	if err := l.dir.releaseWAL(); err != nil {
		return nil, errors.Join(err, cleaned.remove())
	}
	if purgedEnd > 0 {
		defer func() { err = errors.Join(err, c.completePurge()) }()
	}
	if err := c.beginPurge(purgedEnd); err != nil {
		return nil, errors.Join(err, cleaned.remove())
	}
	defer l.derived.abandonReplacement()
	if err := l.derived.beginReplacement(cleaned, l.lockedStateOf(group[len(group)-1]).end); err != nil {
		if vfs.SyncFailed(err) {
			err = l.fail(err)
		}
		return nil, errors.Join(err, cleaned.remove())
	}
	if err := cleaned.renameFrom(logfile.Cleaned, logfile.Swap); err != nil {
		return nil, errors.Join(err, cleaned.remove())
	}
	if err := l.dir.Sync(); err != nil {
		return nil, l.fail(err)
	}
	l.appending.Lock()
	defer l.appending.Unlock()
	all := *l.segments.Load()
	at := slices.Index(all, group[0])
	if l.check() != nil || l.truncations.Load() != c.truncations || at < 0 || len(all) < at+len(group) || !slices.Equal(all[at:at+len(group)], group) {
		// The segments were truncated or deleted. Remove the new files before anything else can fail, or the next Open would replace the current segments
		// with the .swap files.
		if err := errors.Join(cleaned.remove(), l.dir.Sync()); err != nil {
			return nil, l.fail(err)
		}
		return nil, ErrRewriteAborted
	}
	next := slices.Concat(all[:at], []*segment{cleaned}, all[at+len(group):])
	l.segments.Store(&next)
	paths, err = markDeleted(group)
	if err == nil {
		err = cleaned.renameFrom(logfile.Swap, "")
	}
	if err == nil {
		err = l.dir.Sync()
	}
	if err == nil {
		err = errors.Join(l.snapshots.drop(cleaned.base+1, next[at+1].base), l.derived.endReplacement())
	}
	if err != nil {
		return paths, l.fail(fmt.Errorf("swap in compacted segment: %w", err))
	}
	return paths, nil
}

// beginPurge durably records a purge, the end of the compaction and the end of its gaps before the swap can take effect. l.flushing must be held.
func (c *cleaning) beginPurge(end kafka.Offset) error {
	l := c.l
	l.appending.Lock()
	defer l.appending.Unlock()
	// A replica may have started to catch up while the segments were rewritten.
	if l.check() != nil || l.truncations.Load() != c.truncations || end > l.deletions.purgeLimit() {
		return ErrRewriteAborted
	}
	purge := l.deletions.current().Purge
	switch {
	case end > 0:
		purge = purge.Begin(end)
	case c.r.End == 0: // A shortening must work on a full disk.
		return nil
	case purge.ID == 0:
		purge = purge.Complete(0, l.deletions.purgeSalt(c.nowMs))
	}
	s := l.deletions.current()
	s.Purge, s.Compaction = purge, s.Compaction.Extend(c.end, l.epochs.At(c.end-1))
	err := errors.Join(l.deletions.store(s), l.gaps.explain(c.r.End))
	if vfs.SyncFailed(err) {
		return l.fail(err)
	}
	return err
}

// completePurge ends the purge that beginPurge has recorded, whether or not the swap took place. l.flushing must be held.
func (c *cleaning) completePurge() error {
	l := c.l
	l.appending.Lock()
	defer l.appending.Unlock()
	s := l.deletions.current()
	if l.check() != nil || s.Purge.ID != 0 {
		return nil
	}
	s.Purge = s.Purge.Complete(0, l.deletions.purgeSalt(c.nowMs))
	if err := l.deletions.change(s); err != nil {
		return l.fail(err)
	}
	return nil
}

// markDeleted renames the files of segments that were removed from the log to .deleted, closes them, and returns the new paths. A reader that holds a
// file can continue until it releases the file. The oldest segments are renamed first, so that a crash leaves no gap.
func markDeleted(segments []*segment) ([]string, error) {
	var paths []string
	for _, s := range segments {
		for _, h := range s.files() {
			if err := h.Rename(h.Name() + logfile.Deleted); err == nil {
				paths = append(paths, h.Name())
			} else if !errors.Is(err, errNotExist) {
				return paths, err
			}
		}
		if err := s.invalidate(); err != nil {
			return paths, err
		}
	}
	return paths, nil
}

// renameFrom replaces the suffix from with the suffix to on all files of the segment. A segment without aborted transactions has no transaction index
// file, so only the recorded path of that index changes.
func (s *segment) renameFrom(from, to string) error {
	for _, h := range s.files() {
		path := strings.TrimSuffix(h.Name(), from) + to
		err := h.Rename(path)
		if errors.Is(err, errNotExist) && h == s.aborted.File() {
			h.SetName(path)
			continue
		}
		if err != nil {
			return err
		}
	}
	return nil
}
