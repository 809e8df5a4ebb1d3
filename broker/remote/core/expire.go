package core

import (
	"bytes"
	"cmp"
	"slices"

	"kvorum/internal/kafka"
)

// NextStart returns the log start offset after retention. The caller must make it durable before it calls Deletable with the new log, so that a crash
// cannot leave a log that refers to deleted segments.
//
// Retention stops at the first segment that it retains, and at a hole.
func (l Leader) NextStart(nowMs int64) kafka.Offset {
	if !l.mayDelete() {
		return l.Log.Start
	}
	start := l.skipDeleted()
	var remoteOnly int64
	for e := range l.Catalog.Extents(l.Log, start) {
		remoteOnly += l.remoteOnlySize(e)
	}
	for e := range l.Catalog.Extents(l.Log, start) {
		remoteOnly -= l.remoteOnlySize(e)
		tooOld := l.Policy.RetentionMs != Unlimited && e.Segment.MaxTimestampMs < nowMs-l.Policy.RetentionMs
		tooLarge := l.Policy.RetentionBytes != Unlimited && remoteOnly+sizeFrom(l.Log.Segments, e.End) >= l.Policy.RetentionBytes
		if !tooOld && !tooLarge || e.End > l.Log.LastStable {
			break
		}
		start = e.End
	}
	return start
}

// remoteOnlySize returns the number of bytes that an extent is known to add to the local segments. The size of a part of a segment is unknown and counts
// as zero. The log's size is thus never overestimated, and retention never deletes records that are within retention.bytes.
func (l Leader) remoteOnlySize(e Extent) int64 {
	if e.From != e.Segment.Start || e.End != e.Segment.Last+1 || e.End > l.Log.Segments[0].Base {
		return 0
	}
	return int64(e.Segment.Size)
}

// skipDeleted returns the log start offset after the records that an earlier leader deleted before this replica learned of it. It requires the evidence
// of a deletion. Apache Kafka also skips records that are merely absent from the catalog, and then deletes their segments if they reappear.
func (l Leader) skipDeleted() kafka.Offset {
	start, localStart := l.Log.Start, l.Log.LocalStart()
	if _, ok := l.Catalog.Find(l.Log, start); ok {
		return start
	}
	for i, e := range l.Log.Epochs {
		x := l.Catalog.epochs[e.Epoch]
		if x == nil {
			continue
		}
		first, end := max(e.Start, l.Log.Start), epochEnd(l.Log.Epochs, i, localStart)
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
			start = min(readable, x.deletedEnd)
		}
		if readable < end {
			break
		}
	}
	return start
}

// Deletable returns the remote segments to delete, by ascending start offset. It includes the segments whose deletion has already started, so that a
// deletion is retried until it is done.
func (l Leader) Deletable() []Segment {
	if !l.mayDelete() {
		return nil
	}
	var found []Segment
	for _, s := range l.Catalog.segments {
		if l.deletable(s) {
			found = append(found, *s)
		}
	}
	slices.SortFunc(found, func(a, b Segment) int { return cmp.Or(cmp.Compare(a.Start, b.Start), bytes.Compare(a.ID[:], b.ID[:])) })
	return found
}

func (l Leader) deletable(s *Segment) bool {
	last := s.Epochs[len(s.Epochs)-1].Epoch
	switch {
	case s.State == DeleteStarted:
		return true
	case last > l.Epoch:
		return false // A later leader wrote the segment, so this broker has been deposed.
	case s.Last < l.Log.Start || last < l.Log.Epochs[0].Epoch:
		return true
	case s.State == CopyStarted:
		// The copy may still finish before the deletion is recorded, and a replica may then delete its local records. The deletion is therefore safe
		// only if other segments hold those offsets.
		return l.Catalog.coveredEnd(l.Log, max(s.Start, l.Log.Start), s.Last+1) > s.Last
	default:
		return false // This includes the segments of another history, which may be the only copy of their records.
	}
}
