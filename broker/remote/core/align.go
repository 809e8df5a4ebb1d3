package core

import (
	"slices"

	"kvorum/internal/kafka"
)

// A follower learns the start of a leader epoch from the first batch that it fetches in that epoch. If compaction has removed the epoch's first records,
// it records a later start than the older replicas did, and it misses an epoch whose records are all gone. Each list is valid for the same history, but
// a segment that was copied with one list appears to diverge from the other. The leader copies such offsets again. A follower cannot, so it adopts the
// epochs that were uploaded with a later segment.

// AlignmentSource returns the remote segment whose leader epochs a follower should examine. That is the last segment that ends within the follower's
// committed records, if it lies beyond local records that appear to have no remote copy.
func (c *Catalog) AlignmentSource(l Log) (source Segment, found bool) {
	copied := c.CopiedEnd(l)
	for i, e := range slices.Backward(l.Epochs) {
		end := epochEnd(l.Epochs, i, l.LastStable)
		if end <= copied {
			break
		}
		x := c.epochs[e.Epoch]
		if x == nil {
			continue
		}
		for _, in := range slices.Backward(x.spans[:x.after(end-1)]) {
			if in.first+x.longest <= copied {
				break
			}
			if s := in.entry.segment(); s.Last+1 == in.end && max(e.Start, copied) < in.end && in.end <= end {
				return s, true
			}
		}
	}
	return Segment{}, false
}

// Aligned returns the epochs of a log in which those up to the end of a source segment are replaced by the uploaded ones. It returns false unless both
// lists agree on the segment's last offset, which proves that they describe the same history, and the result finds more of the log in remote storage.
func (c *Catalog) Aligned(l Log, source Segment, uploaded []kafka.EpochStart) ([]kafka.EpochStart, bool) {
	own, other := epochAt(l.Epochs, source.Last), epochAt(uploaded, source.Last)
	if own < 0 || other < 0 || l.Epochs[own].Epoch != uploaded[other].Epoch || source.Last < l.Start {
		return nil, false
	}
	aligned := l
	aligned.Epochs = slices.Concat(uploaded[max(epochAt(uploaded, l.Start), 0):other+1], l.Epochs[own+1:])
	aligned.Epochs[0].Start = max(aligned.Epochs[0].Start, l.Start)
	_, missing := c.FirstMissing(aligned)
	return aligned.Epochs, !missing && c.CopiedEnd(aligned) > c.CopiedEnd(l)
}
