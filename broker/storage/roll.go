package storage

import (
	"fmt"

	"kvorum/broker/storage/internal/manifest"
	"kvorum/internal/kafka"
)

// Roll starts a new segment at the log end offset, unless the active segment is empty.
func (l *Log) Roll(nowMs int64) error {
	return l.modify(func() error {
		if l.active().size.Load() == 0 {
			return nil
		}
		_, err := l.roll(l.LogEnd(), nowMs)
		return err
	})
}

// roll seals the active segment and starts a new one at base, which must be at or after the log end offset. It also writes a producer snapshot at
// base, so that recovery has to read only one segment. l.appending must be held.
func (l *Log) roll(base kafka.Offset, nowMs int64) (*segment, error) {
	old := l.active()
	if base <= old.base {
		panic(fmt.Sprintf("storage: cannot roll %s at offset %d: the active segment starts at offset %d", l.options.Partition, base, old.base))
	}
	if old.prepare != nil { // The first batch is too far from the base offset of the first segment.
		if err := l.prepare(); err != nil {
			return nil, err
		}
		old.prepare = nil
	}
	if err := l.derived.seal(old); err != nil {
		return nil, err
	}
	if err := l.markRoll(old); err != nil {
		return nil, err
	}
	if err := l.producers.writeSnapshot(base); err != nil {
		return nil, err
	}
	s, err := createSegment(l.dir, base, "", nowMs)
	if err != nil {
		return nil, err
	}
	// Segment names must become durable in order, so that a segment never survives a crash without its predecessor.
	if err := l.dir.Sync(); err != nil {
		return nil, fmt.Errorf("fsync the directory %s: %w", l.dir.Path, err)
	}
	l.dir.newFiles, l.rolled = false, true
	if old.unnamed = false; old.size.Load() > 0 {
		l.dir.manifest.Add(manifest.Listed, old.base)
	} else { // An empty segment in the middle of the list would count as lost.
		l.dir.unlist(old)
		if err := l.dir.commitRemovals(); err != nil {
			return nil, err
		}
	}
	l.dir.manifest.Add(manifest.Listed, base)
	if err := l.dir.save(); err != nil {
		return nil, err
	}
	all := *l.segments.Load()
	grown := append(all[:len(all):len(all)], s)
	l.segments.Store(&grown)
	l.RequestFlush()
	return s, nil
}
