package storage

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvorum/broker/storage/internal/filecache"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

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
func (s *segment) renameFrom(from, to string) error { return s.rename(s.files(), from, to) }

// rename is renameFrom for some of the files.
func (s *segment) rename(files []*filecache.File, from, to string) error {
	for _, h := range files {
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
