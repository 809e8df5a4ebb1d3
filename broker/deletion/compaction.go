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
	id := Purge{ID: uint64(c.LossID)}.derive(end, salt).ID
	return Compaction{End: end, Epoch: c.Epoch, LossEnd: end, LossID: uint32(id%maxLossID) + 1}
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
