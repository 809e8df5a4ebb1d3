package storage

import (
	"kvorum/broker/deletion"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// InheritCompaction durably records the compaction of the log from which records are about to be appended. records may be empty, because a source that has
// nothing more can also reveal that this log is overcompacted. committed is the source's high watermark, which stands for its log end offset if awaited is
// deletion.Unchecked.
func (d *Deletions) InheritCompaction(source deletion.Compaction, awaited deletion.Presence, records []byte, committed kafka.Offset) error {
	l := d.log
	if max(source.End, d.state.Load().Compaction.End) <= l.LogEnd() {
		return nil
	}
	return l.modify(func() error {
		s, end := d.current(), l.LogEnd()
		old := s.Compaction
		if old.Awaits(source, end) && lacksAwaited(old, awaited, end, records, committed) {
			s.Compaction = old.Truncate(s.Start, end, d.purgeSalt(l.options.NowMs))
		}
		if len(records) > 0 {
			s.Compaction = s.Copying(source, end)
		}
		if s.Compaction == old {
			return nil
		}
		return d.store(s)
	})
}

// lacksAwaited reports whether a source that has these records after end either stops below c.End, or has a later leader's records there.
func lacksAwaited(c deletion.Compaction, awaited deletion.Presence, end kafka.Offset, records []byte, committed kafka.Offset) bool {
	for v, err := range batch.All(records) {
		if err != nil { // The append reports the error.
			return awaited == deletion.Absent
		}
		if v.BaseOffset() < c.End && v.Epoch() > c.Epoch {
			return true
		}
		end = v.EndOffset()
	}
	return awaited == deletion.Absent || awaited == deletion.Unchecked && end == committed && end < c.End
}

// divergedFrom reports whether a source relies on records that this log will never have. A log without a later epoch may still fetch them.
func (d *Deletions) divergedFrom(source deletion.Compaction) bool {
	return d.log.epochs.Latest() > source.Epoch && source.PresenceIn(d.log.epochs.End(source.Epoch)) == deletion.Absent
}

// Loses reports whether a source's version of the range may lack values, because the source has diverged or has a loss that the log does not share.
func (p *Patch) Loses(source deletion.Compaction) bool {
	l := p.repair.l
	return l.deletions.Note().Compaction.PatchLoses(source, p.From, l.deletions.divergedFrom(source))
}

// inheritCompaction durably records the compaction of the patches' sources. l.appending must be held.
func (r *SegmentRepair) inheritCompaction(nowMs int64) error {
	l, s := r.l, r.l.deletions.current()
	for _, p := range r.Patches {
		to := kafka.EpochOffset{Epoch: l.epochs.At(p.Next - 1), Offset: p.Next}
		for _, source := range p.Sources {
			s.Compaction = s.Compaction.Patch(source, p.From, to, l.deletions.divergedFrom(source), l.deletions.purgeSalt(nowMs))
		}
	}
	if s == l.deletions.current() {
		return nil
	}
	return l.deletions.store(s)
}
