package storage

import "kvorum/internal/kafka"

// A tiered log releases a local segment in three steps. Local retention or a full disk selects the segment. The owner of the log then finds the objects
// of its remote copy in the bucket, and finally calls DeleteVerified. The catalog alone proves nothing, because a bucket can lose objects.

// SelectedEnd returns the end of the local segments that are selected for deletion and that the catalog lists as copied. It is FirstSegmentBase if there
// are none. It acquires no lock.
func (t *Tiering) SelectedEnd() kafka.Offset {
	all := *t.log.segments.Load()
	selected := kafka.Offset(min(max(t.expired.Load(), t.evicted.Load()), t.copied.Load()))
	return all[max(floor(all, min(selected, t.log.HighWatermark())), 0)].base
}

// CopiedSegment is a local segment that the catalog lists as copied.
type CopiedSegment struct {
	End kafka.Offset
	// WrittenMs is the time of the last write.
	WrittenMs, Size int64
}

// Evictable returns the segments that Evict can select, oldest first. It returns none while an earlier selection awaits its verification, so that a log
// whose copies cannot be verified does not keep other logs from freeing the disk.
func (t *Tiering) Evictable() (segments []CopiedSegment) {
	l := t.log
	l.appending.Lock()
	defer l.appending.Unlock()
	all := *l.segments.Load()
	if l.check() != nil || !l.config.Load().Tiered || kafka.Offset(t.evicted.Load()) > all[0].base && t.SelectedEnd() > all[0].base {
		return nil
	}
	for i := range max(floor(all, min(kafka.Offset(t.copied.Load()), l.HighWatermark())), 0) {
		segments = append(segments, CopiedSegment{End: all[i+1].base, WrittenMs: all[i].arrival.ms.Load(), Size: all[i].size.Load()})
	}
	return segments
}

// Evict selects the segments below end for deletion, regardless of local retention.
func (t *Tiering) Evict(end kafka.Offset) {
	t.log.appending.Lock()
	defer t.log.appending.Unlock()
	t.evicted.Store(int64(end))
}

// DeleteVerified removes the selected segments below an offset. The caller has just verified their remote copies. verified.Epoch is the leader epoch of
// the record before that offset, as in SetCopiedEnd. A selection lapses if its reason has: local retention is applied again, and Evict counts only if
// the disk is still full. Like DeleteOldSegments, DeleteVerified returns the paths of the files to delete.
func (t *Tiering) DeleteVerified(verified kafka.EpochOffset, nowMs int64, diskFull bool) ([]string, error) {
	l := t.log
	t.flushCopied()
	l.appending.Lock()
	defer l.appending.Unlock()
	if l.check() != nil || !l.config.Load().Tiered || !t.endsEpoch(verified.Offset, verified.Epoch) {
		return nil, nil
	}
	expired, err := t.expiredLocalEnd(nowMs)
	if err != nil {
		return nil, l.searchFailed(err)
	}
	if t.expired.Store(min(t.expired.Load(), int64(expired))); !diskFull {
		t.evicted.Store(0)
	}
	return t.deleteLocal(max(floor(*l.segments.Load(), min(verified.Offset, t.SelectedEnd(), l.RecoveryPoint())), 0))
}
