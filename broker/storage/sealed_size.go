package storage

import (
	"errors"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// checkSize records corruption if a sealed segment does not have its recorded size. Log.flushing and Log.appending must be held.
func (cs *Corruptions) checkSize(s *segment, size int64) error {
	if s.recorded == nil || s.recorded.CheckSize(size) == nil || s.foreign.Load() {
		return nil
	}
	state := cs.log.stateOf(s)
	open, err := s.openSize()
	if err != nil {
		return err
	}
	var found []Corruption
	if open != s.recorded.Size {
		if found, err = cs.explainSize(state, size); err != nil {
			return err
		}
	}
	if len(found) == 0 || s.foreign.Load() { // Unless the file is foreign, the repair copies the batches from the open file.
		found = []Corruption{{
			Partition: cs.log.Partition(), File: s.log.Name(), Segment: s.base, Bytes: state.bytes, From: s.base, To: state.end,
			Err: batchscan.Errorf(s.log.Name(), 0, batch.ErrCorrupt, "an unknown origin: %v", s.recorded.CheckSize(size)),
		}}
	}
	if cs.add(s, found); s.foreign.Load() { // The manifest may be the outdated file, so lookups and retention cannot rely on its largest timestamp.
		s.unread, s.unindexed = found[0].Err, found[0].Err
	}
	return nil
}

// explainSize returns the ranges that a segment with a wrong size may lack. It marks the segment as foreign if the file is from before a truncation, as its
// leader epochs show, or may be from before a compaction, so that its records could outlive their tombstones.
func (cs *Corruptions) explainSize(s segmentState, size int64) ([]Corruption, error) {
	l := cs.log
	purge, start := l.deletions.state.Load().Purge, max(l.LogStart(), l.options.LogStart)
	compacted, diverged := purge.ID != 0 || purge.End > 0 || l.options.Cleaned > 0, false
	next, missing := s.base, []kafka.Offset{s.end - 1}
	found, err := cs.examine(s, examination{from: s.base, bytes: wholeSegment, missing: missing, each: func(h batchscan.Header, _ batch.View) error {
		if !compacted && h.Base > max(next, start) && len(missing) < maxCorruptRanges {
			missing = append(missing, next)
		}
		known := l.epochs.At(h.Base)
		next, diverged = h.Last+1, diverged || known != kafka.NoEpoch && h.Epoch != kafka.NoEpoch && h.Epoch < known
		return nil
	}})
	if err == nil && len(missing) > 1 {
		found, err = cs.examine(s, examination{from: s.base, bytes: wholeSegment, missing: missing})
	}
	if err != nil {
		return nil, err
	}
	onlyEnd := len(found) > 0 && found[len(found)-1].Position == s.recorded.Size
	if len(found) > 0 && !onlyEnd && size < s.recorded.Size { // The last batches before the damage must be where the offset index expects them.
		_, mismatch := s.endBefore(found[0].Position)
		onlyEnd = mismatch == nil && !errors.Is(found[0].Err, batchscan.ErrMisplaced)
	}
	s.foreign.Store(diverged || compacted && !onlyEnd)
	return found, nil
}

func (s *segment) openSize() (int64, error) {
	f, err := s.log.Acquire()
	if err != nil {
		return 0, err
	}
	defer s.log.Release()
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (cs *Corruptions) checkFileSize(s *segment) error {
	info, err := cs.log.dir.FS.Stat(s.log.Name())
	if errors.Is(err, errNotExist) {
		return cs.checkSize(s, 0)
	}
	if err != nil {
		return err
	}
	return cs.checkSize(s, info.Size())
}
