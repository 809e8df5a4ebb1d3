package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/index"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// A rewrite frees the space of a segment only after it has written the replacement, which may not fit on the disk. Such a segment is first split. Its last
// batches are copied to a new segment, and the file is then truncated, so each split needs space for only one piece. The batches keep their offsets and bytes.
//
// Each step is durable before the next one starts:
//
//  1. The new segment is written to .cleaned files, which Open discards.
//  2. The manifest records the split.
//  3. The indexes get their names, and then the segment file. From here on, Open completes the split (see finishSplit).
//  4. The old segment is truncated, and the manifest ends the split.

const (
	// readerPollInterval is how often a split checks whether the readers of the old segment have finished, and maxReaderWait is when it gives up.
	readerPollInterval = 5 * time.Millisecond
	maxReaderWait      = 30 * time.Second
	// maxPieces limits the splits of one segment, because the files of each piece need space too.
	maxPieces = 1024
)

// ErrSegmentInUse postpones a split, because a reader would take the truncation for corruption.
var ErrSegmentInUse = errors.New("the segment is being read")

// fit splits an inactive segment until at most one step of it remains from a position on, or one batch. It returns the segment that then has the base offset.
func (c *cleaning) fit(ctx context.Context, s *segment, position int64) (*segment, error) {
	for {
		rest := s.size.Load() - position
		step := c.step(rest)
		if rest <= step {
			return s, nil
		}
		if rest/maxPieces > step {
			return nil, fmt.Errorf("split %s: %w", s.log.Name(), ErrNoSpace)
		}
		target := s.size.Load() - step/4*3 // A piece should still fit if the free space shrinks a little.
		cut, err := c.findCut(s, target)
		if errors.Is(err, index.ErrCorrupt) && c.l.derived.reindex(s, err) == nil { // Apache Kafka 3 writes entries that do not match their batches.
			cut, err = c.findCut(s, target)
		}
		if err != nil || cut.Position <= position {
			return s, err
		}
		if s, err = c.split(ctx, s, cut); err != nil {
			return nil, err
		}
	}
}

// findCut returns the boundary before the first batch that starts at or after a position, or before the last batch if there is none. It first makes sure that
// the indexes can be truncated there.
func (c *cleaning) findCut(s *segment, position int64) (cut batchscan.Cursor, err error) {
	if err := c.l.derived.checkIndexes(s); err != nil {
		return cut, err
	}
	if err := errors.Join(s.corruptionFrom(0), c.l.derived.checkAborted(s)); err != nil {
		return cut, err
	}
	f, err := s.log.Acquire()
	if err != nil {
		return cut, err
	}
	defer s.log.Release()
	entry, err := s.offsets.Before(position)
	if err != nil {
		return cut, err
	}
	for h, err := range batchscan.Each(f, s.log.Name(), entry.Position, s.size.Load()) {
		if err != nil {
			c.l.corruptions.confirm(err)
			return cut, err
		}
		if cut.Position = h.Position; h.Position >= position {
			break
		}
	}
	cut.Offset, err = s.endBefore(cut.Position)
	return cut, err
}

// split moves the batches after a boundary to a new segment, and returns the segment that has the others.
func (c *cleaning) split(ctx context.Context, s *segment, cut batchscan.Cursor) (*segment, error) {
	defer c.endStep()
	tail, err := c.copySuffix(ctx, s, cut, cut.Offset)
	if err != nil {
		return nil, err
	}
	for waited := time.Duration(0); ; waited += readerPollInterval {
		head, err := c.swapSplit(s, tail, cut.Position)
		if head != nil {
			return head, err
		}
		if !errors.Is(err, ErrSegmentInUse) || waited >= maxReaderWait || !clock.Sleep(ctx, readerPollInterval) {
			return nil, errors.Join(err, tail.remove())
		}
	}
}

// copySuffix durably copies the batches of a segment after a boundary to the .cleaned files of a segment with the given base offset.
func (c *cleaning) copySuffix(ctx context.Context, s *segment, from batchscan.Cursor, base kafka.Offset) (*segment, error) {
	inherited, end := s.aborted.Inherited.Load(), c.l.lockedStateOf(s).end
	aborted, err := c.l.AbortedTransactions(from.Offset, end)
	if err != nil {
		return nil, err
	}
	return c.rewrite(base, []*segment{s}, from.Position, func(to *segment) error {
		to.aborted.Inherited.Store(inherited)
		for _, a := range aborted {
			if a.Last < end {
				if err := to.aborted.Add(a); err != nil {
					return err
				}
			}
		}
		return c.copy(ctx, s, from, to, func(out []byte, v batch.View) ([]byte, error) { return append(out, v...), nil })
	})
}

// swapSplit replaces a segment with its first size bytes and with tail. head is nil if nothing has changed. Otherwise an error has taken the log offline.
func (c *cleaning) swapSplit(old, tail *segment, size int64) (head *segment, err error) {
	l := c.l
	if old.log.InUse() { // This saves the locks and the fsync.
		return nil, ErrSegmentInUse
	}
	l.flushing.Lock()
	defer l.flushing.Unlock()
	if err := l.dir.releaseWAL(); err != nil {
		return nil, err
	}
	l.appending.Lock()
	defer l.appending.Unlock()
	all := *l.segments.Load()
	at := slices.Index(all, old)
	if l.check() != nil || l.truncations.Load() != c.truncations || at < 0 || old.corrupt() {
		return nil, ErrRewriteAborted
	}
	if !old.log.InvalidateIfIdle() {
		return nil, ErrSegmentInUse
	}
	// A read of head waits for the locks, because the file does not have the expected size yet.
	head = old.prefix(l.dir, size)
	next := slices.Concat(all[:at], []*segment{head, tail}, all[at+1:])
	l.segments.Store(&next)
	if err := errors.Join(old.invalidate(), l.persistSplit(head, tail)); err != nil {
		return head, l.fail(fmt.Errorf("split segment %s at offset %d: %w", head.log.Name(), tail.base, err))
	}
	return head, nil
}

// prefix returns another handle for the first bytes of the segment, whose files have yet to be truncated.
func (s *segment) prefix(dir *partitionDir, size int64) *segment {
	p := newSegment(dir, s.base, "", s.createdMs)
	p.size.Store(size)
	p.inheritArrival(s)
	p.expect(manifest.Segment{Offsets: s.offsets.Sum(), Times: s.times.Sum(), Largest: s.largest})
	p.aborted.Expect(s.aborted.Sum())
	p.aborted.Inherited.Store(s.aborted.Inherited.Load())
	return p
}

// persistSplit performs steps 2 to 4. Log.flushing and Log.appending must be held.
func (l *Log) persistSplit(head, tail *segment) error {
	m, size := l.dir.manifest, head.size.Load()
	m.BeginSplit(manifest.Split{Base: head.base, At: tail.base, Size: size})
	m.DeleteClosed()
	for _, step := range []func() error{
		l.dir.commit,
		func() error { return tail.rename(tail.files()[1:], logfile.Cleaned, "") },
		l.dir.Sync,
		func() error { return tail.rename(tail.files()[:1], logfile.Cleaned, "") },
		l.dir.Sync,
		func() error { return head.truncate(size) },
		func() error { return head.truncateIndexes(size, tail.base) },
		func() error { return head.aborted.Truncate(tail.base) },
		head.finish,
		func() error { m.EndSplit(true); return l.derived.saveManifest(false) },
		l.dir.commit,
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// finishSplit truncates a segment whose last batches a split has already moved. Its indexes are then rebuilt.
func (l *loader) finishSplit(names []string) error {
	split, ok := l.dir.manifest.Split()
	tookPlace := ok && hasFile(names, split.At, logfile.Log) && hasFile(names, split.Base, logfile.Log)
	if tookPlace {
		s := newSegment(l.dir, split.Base, "", 0)
		size, err := s.openSize()
		if err == nil { // The name of the new segment must be durable first, even if only the process has crashed.
			err = errors.Join(l.dir.Remove(logfile.Name(s.base, logfile.Index)), l.dir.Remove(logfile.Name(s.base, logfile.TimeIndex)), l.dir.Sync())
		}
		if err == nil {
			err = errors.Join(s.log.Truncate(min(size, split.Size)), s.log.Sync())
		}
		if err := errors.Join(err, s.invalidate()); err != nil {
			return err
		}
	}
	l.dir.manifest.EndSplit(tookPlace)
	return nil
}
