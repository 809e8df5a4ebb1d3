package core

import (
	"bytes"
	"cmp"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// NextStart returns the log start offset after retention. The caller must make it durable before it calls Deletable with the new log, so that a crash
// cannot leave a log that refers to deleted segments.
//
// Retention stops at the first segment that it retains, and at a hole.
func (l Leader) NextStart(nowMs int64) kafka.Offset {
	if !l.mayDelete() || l.Mode != Tiered {
		return l.Log.Start
	}
	start := l.skipDeleted()
	if planted.Is(planted.ExpireOnIncompleteCatalog) && l.Policy.NeverDiscarded {
		if _, found := l.Catalog.Find(l.Log, start); !found {
			return max(start, l.Log.LocalStart())
		}
	}
	remoteOnly := l.Log.remoteOnlySizeFrom(l.Catalog, start)
	var deferredMs int64 // the largest timestamp among the segments that wait for a later one
	for e := range l.Catalog.Extents(l.Log, start) {
		remoteOnly -= l.Log.remoteOnlySize(e)
		switch {
		case l.expires(e.End, max(e.Segment.LastWrittenMs(), deferredMs), remoteOnly, nowMs):
			start, deferredMs = e.End, 0
		case e.Segment.Arrival.Ms() > nowMs: // A clock may have been ahead. Records arrive in order, so a later segment dates this one.
			deferredMs = max(deferredMs, e.Segment.MaxTimestampMs)
		default:
			return start
		}
	}
	if !l.Policy.CopyDisabled || start < l.Log.LocalStart() {
		return start
	}
	// These segments will never be copied, so they expire from the local tier.
	for i, next := range l.Log.Segments[1:] {
		if next.Base > start && !l.expires(next.Base, l.Log.Segments[i].LastWrittenMs(), 0, nowMs) {
			break
		}
		start = max(start, next.Base)
	}
	return start
}

// expires reports whether retention deletes a segment that ends at end. remoteOnly is the size of the later records that are not on the local disk.
func (l Leader) expires(end kafka.Offset, lastWrittenMs, remoteOnly, nowMs int64) bool {
	tooLarge := l.Policy.RetentionBytes >= 0 && remoteOnly+sizeFrom(l.Log.Segments, end) >= l.Policy.RetentionBytes
	return (l.Policy.tooOld(lastWrittenMs, nowMs) || tooLarge) && end <= l.Log.LastStable
}

func (p Policy) tooOld(lastWrittenMs, nowMs int64) bool {
	return p.RetentionMs >= 0 && lastWrittenMs < nowMs-p.RetentionMs
}

// remoteOnlySize returns the number of bytes that an extent is known to add to the local segments. The size of a part of a segment is unknown and counts
// as zero. The log's size is thus never overestimated, and retention never deletes records that are within retention.bytes.
func (l Log) remoteOnlySize(e Extent) int64 {
	if (e.From != e.Segment.Start || e.End != e.Segment.Last+1 || e.End > l.Segments[0].Base) && !planted.Is(planted.CountOverlaps) {
		return 0
	}
	return int64(e.Segment.Size)
}

// remoteOnlySizeFrom returns the sum of remoteOnlySize over the extents from an offset on.
func (l Log) remoteOnlySizeFrom(c *Catalog, from kafka.Offset) (size int64) {
	for e := range c.Extents(l, from) {
		size += l.remoteOnlySize(e)
	}
	return size
}

// skipDeleted returns the log start offset after the records that an earlier leader deleted before this replica learned of it. It requires the evidence
// of a deletion. Apache Kafka also skips records that are merely absent from the catalog, and then deletes their segments if they reappear.
//
// Retention spares a diverged segment until it has passed the segment's end. Such a segment can therefore hold expired records in front of deleted ones.
// Skipping them deletes no object.
//
// After an unclean election, a leader may also have uploaded deleted records again, in front of others that it lacks. Retention and DeleteRecords delete
// only prefixes, so the deletion in that hole proves that the readable records before it were deleted too. Disabling tiered storage also deletes the copies
// of retained records, and a topic that may have been disabled therefore keeps the hole. For the same reason, its leader skips no record that another
// replica has on its disk.
func (l Leader) skipDeleted() kafka.Offset {
	start := l.Log.Start
	for !planted.Is(planted.IgnoreEarlierDeletions) {
		from := l.skipDiverged(start)
		if l.Policy.NeverDiscarded {
			for e := range l.Catalog.Extents(l.Log, from) {
				from = e.End
			}
		}
		end := l.deletedEnd(from)
		if end == from {
			break
		}
		start = end
	}
	if l.Policy.NeverDiscarded || len(l.Peers) == 0 {
		return start
	}
	retainedFrom, known := UntieredStart(l.Log.LocalStart(), l.Peers)
	if !known {
		return l.Log.Start
	}
	return max(l.Log.Start, min(start, retainedFrom))
}

// skipDiverged returns the first offset from the given one that either is in a segment that ends within the lineage, or is not in remote storage at all.
func (l Leader) skipDiverged(from kafka.Offset) kafka.Offset {
	for e := range l.Catalog.Extents(l.Log, from) {
		if _, ok := l.Catalog.longest(l.Log, from, Extent.complete); ok {
			break
		}
		from = e.End
	}
	return from
}

// deletedEnd returns the end of the deleted records that begin at an offset, or that offset if the catalog shows no deletion there.
func (l Leader) deletedEnd(from kafka.Offset) kafka.Offset {
	deleted, localStart := from, l.Log.LocalStart()
	if _, ok := l.Catalog.Find(l.Log, from); ok {
		return from
	}
	for i, e := range l.Log.Epochs {
		x := l.Catalog.epochs[e.Epoch]
		if x == nil {
			continue
		}
		first, end := max(e.Start, from), epochEnd(l.Log.Epochs, i, localStart)
		if first >= end {
			continue
		}
		readable := end
		if _, ok := l.Catalog.Find(l.Log, first); ok {
			readable = first
		} else if next := x.after(first); next < len(x.spans) {
			readable = min(end, x.spans[next].first)
		}
		if x.deletedEnd > first {
			deleted = min(readable, x.deletedEnd)
		}
		if readable < end {
			break
		}
	}
	return deleted
}

// Deletable returns the remote segments to delete, by ascending start offset. It includes the segments whose deletion has already started, so that a
// deletion is retried until it is done.
func (l Leader) Deletable(nowMs int64) []Segment {
	if l.mayDelete() {
		return l.Catalog.selected(func(s Segment) bool { return l.deletable(s, nowMs) })
	}
	if l.Mode != Discarding {
		return nil
	}
	// No later copy replaces the unfinished copies of a former leader, and the current leader leaves them to their uploader.
	return l.Catalog.selected(func(s Segment) bool {
		return s.State == CopyStarted && s.Broker == l.Broker && s.ID != l.Copying && l.Log.selfContained()
	})
}

// selected returns the accepted segments by ascending start offset.
func (c *Catalog) selected(accept func(Segment) bool) []Segment {
	var found []Segment
	for s := range c.All() {
		if accept(s) {
			found = append(found, s)
		}
	}
	slices.SortFunc(found, func(a, b Segment) int { return cmp.Or(cmp.Compare(a.Start, b.Start), bytes.Compare(a.ID[:], b.ID[:])) })
	return found
}

// deletable spares two kinds of segments until retention has passed them. A segment of another history may be the only copy of its records. An unfinished
// copy may finish before its deletion is recorded, and Apache Kafka then replaces any other copy of those offsets with it.
func (l Leader) deletable(s Segment, nowMs int64) bool {
	last := s.Epochs[len(s.Epochs)-1].Epoch
	switch {
	case s.ID == l.Copying:
		return false
	case s.State == DeleteStarted:
		return true
	case s.State == CopyStarted && !l.uploadEnded(s, nowMs):
		return false // A deposed leader may still be uploading, and the objects that it writes after the deletion would be orphans.
	case last > l.Epoch:
		return false // A later leader wrote the segment, so this broker has been deposed.
	case planted.Is(planted.DeleteStraddlingSegment) && s.Start < l.Log.Start:
		return true
	case s.Last < l.Log.provenFor(s), s.Last < l.Log.Start && planted.Is(planted.DeleteBelowUnprovenStart):
		return true
	case l.Mode == Discarding:
		return l.Replicated && (l.Log.selfContained() || l.Log.Segments[0].Base <= min(l.Log.Settled, s.Last))
	default:
		// Being outside the log alone proves nothing. An empty replica that was elected has only later epochs, and a log start offset can be wrong.
		outside := last < l.Log.Epochs[0].Epoch || s.Last < l.Log.Start
		return outside && (l.Policy.tooOld(s.LastWrittenMs(), nowMs) || last < l.Log.Epochs[0].Epoch && planted.Is(planted.DeleteEarlierEpochs))
	}
}

// selfContained reports whether the replica's disk has every record of the log that is not known to be deleted.
func (l Log) selfContained() bool { return l.Segments[0].Base <= l.ProvenStart }

// Sorted returns all segments by ascending start offset. Deleting them in that order leaves no hole in a topic that is restored in the meantime.
func (c *Catalog) Sorted() []Segment { return c.selected(func(Segment) bool { return true }) }
