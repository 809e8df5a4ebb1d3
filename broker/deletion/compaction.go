package deletion

import "kvorum/internal/kafka"

// Compaction removes a record in favor of a later committed one. If an unclean election or a mirror then truncates the later record, the log lacks a value
// that other replicas may still have. Such a log is overcompacted, and is rebuilt like one that has missed a purge.

// Compaction describes the records on which the gaps of a log rely.
type Compaction struct {
	// End is above every record in whose favor another may have been removed, and Epoch is the leader epoch before End. End exceeds the log end offset while
	// a replica copies a compacted log.
	End   kafka.Offset
	Epoch kafka.LeaderEpoch
	// LossEnd is above every record that was removed in favor of a truncated one. A copy of the log has the same LossID, which is 0 without a loss.
	LossEnd kafka.Offset
	LossID  uint32
}

// maxLossID keeps the encoding short enough for a file name.
const maxLossID = 1<<20 - 1

// Overcompacted reports whether the log may lack values because the records that superseded them were truncated.
func (s State) Overcompacted() bool { return s.Compaction.LossEnd > s.Start }

// Extend returns the value for a log that also relies on the records below end.
func (c Compaction) Extend(end kafka.Offset, epoch kafka.LeaderEpoch) Compaction {
	if end > c.End {
		c.End, c.Epoch = end, epoch
	}
	return c
}

// Truncate returns the value for a log that keeps only the offsets from start to end. salt must differ between the logs of a partition.
func (c Compaction) Truncate(start, end kafka.Offset, salt uint64) Compaction {
	switch {
	case c.End <= end:
		return c
	case end <= start:
		return Compaction{}
	}
	return Compaction{End: end, Epoch: c.Epoch, LossID: c.LossID}.lose(end, salt)
}

// lose adds a loss below end that no other log shares.
func (c Compaction) lose(end kafka.Offset, salt uint64) Compaction {
	id := Purge{ID: uint64(c.LossID)}.derive(end, salt).ID
	c.LossEnd, c.LossID = max(c.LossEnd, end), uint32(id%maxLossID)+1
	return c
}

// Patch returns the value for a log that replaces the offsets in [from, to.Offset) with a source's version. to.Epoch is the leader epoch before to.Offset.
// diverged is true if the source relies on records that this log will never have.
func (c Compaction) Patch(source Compaction, from kafka.Offset, to kafka.EpochOffset, diverged bool, salt uint64) Compaction {
	if source.End <= from {
		return c
	}
	if !diverged {
		c = c.Extend(source.End, source.Epoch)
	}
	if c.PatchLoses(source, from, diverged) {
		c = c.Extend(to.Offset, to.Epoch).lose(to.Offset, salt)
	}
	return c
}

// PatchLoses reports whether a source's version of the offsets from an offset on may lack values that this log had.
func (c Compaction) PatchLoses(source Compaction, from kafka.Offset, diverged bool) bool {
	return source.End > from && (diverged || source.LossEnd > from && source.LossID != c.LossID)
}

// Copying returns the Compaction of a log that appends another log's records from an offset on.
func (s State) Copying(source Compaction, from kafka.Offset) Compaction {
	c := s.Compaction
	if source.End > from {
		c = c.Extend(source.End, source.Epoch)
	}
	if source.LossEnd > from {
		if !s.Overcompacted() { // The source's ID must not hide a loss that only this log has.
			c.LossID = source.LossID
		}
		c.LossEnd = max(c.LossEnd, source.LossEnd)
	}
	return c
}

// Awaits reports whether a log with the given end offset relies on records that it has yet to fetch, and that its leader might not have.
func (c Compaction) Awaits(leader Compaction, end kafka.Offset) bool {
	return end < c.End && (c.End != leader.End || c.Epoch != leader.Epoch)
}

// Presence states whether a log has the records on which another log's Compaction relies.
type Presence uint8

const (
	// Unchecked means that the logs were not compared.
	Unchecked Presence = iota
	// Present means that the log has the records, although its high watermark may be lower.
	Present
	// Absent means that the log ends before the records, or has others in their place.
	Absent
)

// PresenceIn checks a log, given its largest leader epoch up to c.Epoch and the end offset of that epoch.
func (c Compaction) PresenceIn(epoch kafka.LeaderEpoch, end kafka.Offset) Presence {
	switch {
	case epoch == kafka.NoEpoch:
		return Unchecked
	case end < c.End, epoch != c.Epoch && c.LossEnd < c.End: // After a truncation, c.Epoch is only an upper bound.
		return Absent
	}
	return Present
}
