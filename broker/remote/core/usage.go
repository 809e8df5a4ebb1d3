package core

import "kvorum/internal/kafka"

// Usage summarizes how a log's records are distributed over the two tiers.
type Usage struct {
	// RemoteBytes and RemoteSegments count the finished segments, before compression, including segments that overlap or belong to other histories.
	RemoteBytes    int64
	RemoteSegments int
	// TotalBytes is the size by which retention.bytes judges the log.
	TotalBytes int64
	// CopyLagBytes and CopyLagSegments count the local segments that are not remote yet, without the active segment.
	CopyLagBytes    int64
	CopyLagSegments int
	// OldestUncopiedMs is the largest timestamp in the first of those segments, or -1 if there is none.
	OldestUncopiedMs int64
	// DeleteLagBytes and DeleteLagSegments count the remote segments that await deletion.
	DeleteLagBytes    int64
	DeleteLagSegments int
}

// Usage returns the usage of a log.
func (c *Catalog) Usage(l Log) Usage {
	u := Usage{OldestUncopiedMs: -1, TotalBytes: l.remoteOnlySizeFrom(c, l.Start) + sizeFrom(l.Segments, 0)}
	for s := range c.All() {
		if s.State == CopyFinished {
			u.RemoteBytes, u.RemoteSegments = u.RemoteBytes+int64(s.Size), u.RemoteSegments+1
		}
		if s.State == DeleteStarted || s.Last < l.Start {
			u.DeleteLagBytes, u.DeleteLagSegments = u.DeleteLagBytes+int64(s.Size), u.DeleteLagSegments+1
		}
	}
	copied := c.CopiedEnd(l)
	for i, next := range l.Segments[1:] {
		if next.Base <= copied {
			continue
		}
		if u.CopyLagSegments == 0 {
			u.OldestUncopiedMs = l.Segments[i].LastWrittenMs()
		}
		u.CopyLagBytes, u.CopyLagSegments = u.CopyLagBytes+l.Segments[i].Size, u.CopyLagSegments+1
	}
	return u
}

// LastCopied returns CopiedEnd together with the leader epoch of the record before it. The epoch lets the log reject the offset if it has been truncated
// since it was described.
func (c *Catalog) LastCopied(l Log) kafka.EpochOffset { return l.withLastEpoch(c.CopiedEnd(l)) }

// withLastEpoch returns an end offset with the leader epoch of the record before it.
func (l Log) withLastEpoch(end kafka.Offset) kafka.EpochOffset {
	if i := epochAt(l.Epochs, end-1); i >= 0 {
		return kafka.EpochOffset{Epoch: l.Epochs[i].Epoch, Offset: end}
	}
	return kafka.EpochOffset{Epoch: kafka.NoEpoch, Offset: end}
}
