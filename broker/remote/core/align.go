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

// lacksRemoteEpochs reports whether a log has no leader epochs for its first remote records, as after the loss of its leader epoch checkpoint. Local
// retention may since have passed the first epoch. Compaction can explain that state too, so it counts only if those records cannot be found.
func (c *Catalog) lacksRemoteEpochs(l Log) bool {
	if l.Start >= l.LocalStart() || len(l.Epochs) == 0 || l.Epochs[0].Start <= l.Start {
		return false
	}
	_, found := c.Find(l, l.Start)
	return !found || l.Epochs[0].Start >= l.LocalStart()
}

// LostEpochsSource returns the remote segment that precedes the first leader epoch of a log that has lost the earlier ones. A segment that shares that
// epoch has the same history. Otherwise, the preceding record must be remote, and all of its copies, including deleted ones, must agree on its epoch.
// One of them has the log's history, because a replica deletes only local records that have a copy.
func (c *Catalog) LostEpochsSource(l Log) (Segment, bool) {
	if !c.lacksRemoteEpochs(l) {
		return Segment{}, false
	}
	last, own := l.Epochs[0].Start-1, l.Epochs[0].Epoch
	// Compaction or corruption can remove the first local records of the epoch, which then seems to start after the last remote record.
	if copies := c.StartingPoints(own, l.LocalStart()-1); last >= l.LocalStart() && len(copies) > 0 {
		return copies[0], true
	}
	if e, ok := c.Find(l, last); ok {
		return e.Segment, true
	}
	var histories []Segment
	uncertain := last >= l.LocalStart()
	for epoch, x := range c.epochs {
		switch copies := c.StartingPoints(epoch, last); {
		case len(copies) == 0:
			uncertain = uncertain || epoch <= own && x.deletedEnd > last
		case epoch == own:
			return copies[0], true
		case epoch < own:
			histories = append(histories, copies[0])
		}
	}
	if uncertain || len(histories) != 1 {
		return Segment{}, false
	}
	return histories[0], true
}

// withLostEpochs is Aligned for the result of LostEpochsSource. It adds the missing epochs, and changes no epoch that the log knows.
func (l Log) withLostEpochs(source Segment, uploaded []kafka.EpochStart) ([]kafka.EpochStart, bool) {
	last := min(l.Epochs[0].Start-1, source.Last)
	// A remote record of the log's first epoch proves the shared history, even if the source diverges after it.
	if k := epochAt(source.Epochs, l.LocalStart()-1); k >= 0 && source.Epochs[k].Epoch == l.Epochs[0].Epoch {
		last = min(last, l.LocalStart()-1)
	}
	i, j := epochAt(uploaded, last), epochAt(source.Epochs, last)
	if i < 0 || j < 0 || uploaded[i].Epoch != source.Epochs[j].Epoch || uploaded[i].Epoch > l.Epochs[0].Epoch {
		return nil, false
	}
	all := slices.Concat(uploaded[max(epochAt(uploaded, l.Start), 0):i+1], l.Epochs)
	all[0].Start = max(all[0].Start, l.Start)
	return slices.CompactFunc(all, func(a, b kafka.EpochStart) bool { return a.Epoch == b.Epoch }), true
}

// Aligned returns the epochs of a log in which those up to the end of a source segment are replaced by the uploaded ones. It returns false unless both
// lists agree on the segment's last offset, which proves that they describe the same history, and the result finds more of the log in remote storage.
func (c *Catalog) Aligned(l Log, source Segment, uploaded []kafka.EpochStart) ([]kafka.EpochStart, bool) {
	if lost, ok := c.LostEpochsSource(l); ok && lost.ID == source.ID {
		return l.withLostEpochs(source, uploaded)
	}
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
