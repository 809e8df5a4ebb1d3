package core

import (
	"iter"
	"slices"
	"sort"

	"kvorum/broker/storage/tier"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// Log describes a replica's log. Its leader epochs are its lineage: they determine which remote segments hold its records.
type Log struct {
	tier.Layout
	// Defective holds the remote segments whose objects the replica has found to be missing or corrupt. They do not count as copies of local records.
	Defective map[SegmentID]bool
}

// LogOf returns the description of a log that knows no defective remote segments.
func LogOf(l tier.Layout) Log { return Log{Layout: l} }

// provenFor returns the offset below which the records of a segment are known to be deleted.
func (l Log) provenFor(s Segment) kafka.Offset {
	if s.Epochs[len(s.Epochs)-1].Epoch > l.ProvenEpoch {
		return 0
	}
	return l.ProvenStart
}

// Extent is the range of a log's offsets that one remote segment holds. After an unclean election, the segment may continue past End with records of
// another history. A reader must ignore those records and their aborted transactions.
type Extent struct {
	Segment   Segment
	From, End kafka.Offset
}

// Find returns the longest extent that begins at an offset. A false result does not mean that the offset is out of range: the catalog may be behind.
func (c *Catalog) Find(l Log, offset kafka.Offset) (Extent, bool) {
	if planted.Is(planted.FindByOffset) && offset < l.End {
		if all := c.selected(func(s Segment) bool { return s.State == CopyFinished && s.Start <= offset && offset <= s.Last }); len(all) > 0 {
			return Extent{all[0], offset, min(all[0].Last+1, l.End)}, true
		}
	}
	return c.longest(l, offset, func(Extent) bool { return true })
}

// Extents yields consecutive extents from an offset on, until it reaches an offset that no remote segment holds.
func (c *Catalog) Extents(l Log, from kafka.Offset) iter.Seq[Extent] {
	return func(yield func(Extent) bool) {
		for e, ok := c.Find(l, from); ok && yield(e); {
			e, ok = c.Find(l, e.End)
		}
	}
}

// Outermost returns the distinct oldest and latest accepted segments between a log's start offset and CopiedEnd. It uses a binary search, so it may return
// a later segment than the oldest if the range has a hole, or if an accepted segment precedes a rejected one.
func (c *Catalog) Outermost(l Log, accept func(Segment) bool) (segments []Segment) {
	find := func(offset kafka.Offset) (Segment, bool) {
		e, ok := c.Find(l, offset)
		return e.Segment, ok && accept(e.Segment)
	}
	first, last := l.Start, c.CopiedEnd(l)-1
	if _, ok := find(first); !ok {
		first += kafka.Offset(sort.Search(int(last-first), func(i int) bool {
			_, ok := find(l.Start + kafka.Offset(i))
			return ok
		}))
	}
	for _, offset := range []kafka.Offset{first, last} {
		if s, ok := find(offset); ok && (segments == nil || segments[0].ID != s.ID) {
			segments = append(segments, s)
		}
	}
	return segments
}

// OutermostFinished is like Outermost for a partition whose log is unknown. It examines every segment.
func (c *Catalog) OutermostFinished(accept func(Segment) bool) []Segment {
	var outer []Segment
	for s := range c.All() {
		switch {
		case s.State != CopyFinished, outer != nil && outer[0].Start <= s.Start && s.Start <= outer[1].Start, !accept(s):
		case outer == nil:
			outer = []Segment{s, s}
		case s.Start < outer[0].Start:
			outer[0] = s
		default:
			outer[1] = s
		}
	}
	return slices.CompactFunc(outer, func(a, b Segment) bool { return a.ID == b.ID })
}

// FirstMissing returns the first offset of the log that is in neither tier, or in a segment without a leader epoch. Remote retention stops there until
// an operator restores the catalog or deletes the records, so the caller must report it.
func (c *Catalog) FirstMissing(l Log) (kafka.Offset, bool) {
	next := l.Start
	for e := range c.Extents(l, next) {
		next = e.End
	}
	return next, next < l.LocalStart() || next < min(l.End, l.firstSegmentWithEpoch())
}

// firstSegmentWithEpoch returns the base offset of the local segment in which the first leader epoch begins, or the log end offset if the log has no
// epoch. No reader could find a copy of an earlier segment.
func (l Log) firstSegmentWithEpoch() kafka.Offset {
	if len(l.Epochs) == 0 {
		return l.End
	}
	i := sort.Search(len(l.Segments), func(i int) bool { return l.Segments[i].Base > l.Epochs[0].Start })
	return l.Segments[max(i-1, 0)].Base
}

// CopiedEnd returns the first local offset that is not in remote storage. A replica may delete the local segments that end at or before it.
//
// Apache Kafka uses the highest remote offset instead, which assumes that the catalog has no hole below that offset. Here a hole ends the range, so the
// replicas retain the missing records and the leader copies them again.
func (c *Catalog) CopiedEnd(l Log) kafka.Offset {
	from := l.LocalStart()
	if planted.Is(planted.DeleteLocalPastHole) {
		for s := range c.All() {
			if s.State == CopyFinished && s.Last < l.End {
				from = max(from, s.Last+1)
			}
		}
	}
	return c.coveredEnd(l, from, l.End)
}

// complete reports whether a segment ends within the log's lineage.
func (e Extent) complete() bool { return e.End == e.Segment.Last+1 }

// usable reports whether an extent can stand in for local records. It must be complete, because a new follower starts from the producer snapshot at the
// end of a remote segment.
func (l Log) usable(e Extent) bool {
	return e.complete() && !e.Segment.Condemned && (!l.Defective[e.Segment.ID] || planted.Is(planted.TrustDefectiveCopy))
}

// coveredEnd returns the first offset from the given one that has no usable remote copy, or stops at or after limit.
func (c *Catalog) coveredEnd(l Log, from, limit kafka.Offset) kafka.Offset {
	for from < limit {
		e, ok := c.longest(l, from, l.usable)
		if !ok {
			break
		}
		from = e.End
	}
	return from
}

// covering returns the accepted segments that hold the offsets in the range [from, end). ok is false if they do not hold all of them.
func (c *Catalog) covering(l Log, from, end kafka.Offset, accept func(Extent) bool) (segments []Segment, ok bool) {
	for from < end {
		e, ok := c.longest(l, from, accept)
		if !ok {
			return nil, false
		}
		segments, from = append(segments, e.Segment), e.End
	}
	return segments, true
}

// longest returns the longest accepted extent that begins at an offset.
//
// If compaction has removed the first records, a log's first epoch can begin after its start offset. A segment that shares the first record of that epoch
// also shares everything before it (KIP-101).
func (c *Catalog) longest(l Log, offset kafka.Offset, accept func(Extent) bool) (best Extent, found bool) {
	if len(l.Epochs) == 0 || offset < l.Start {
		return Extent{}, false
	}
	shared := max(offset, l.Epochs[0].Start)
	if shared >= l.End {
		return Extent{}, false
	}
	for s := range c.holding(l.Epochs[epochAt(l.Epochs, shared)].Epoch, shared) {
		if e := (Extent{s, offset, l.agreesUntil(&s, shared)}); s.Start <= offset && e.End > best.End && accept(e) {
			best, found = e, true
		}
	}
	return best, found
}

// agreesUntil returns the first offset from the given one at which the segment and the log have different leader epochs, or at which either ends.
func (l Log) agreesUntil(s *Segment, from kafka.Offset) kafka.Offset {
	for end := min(s.Last+1, l.End); from < end; {
		i, j := epochAt(l.Epochs, from), epochAt(s.Epochs, from)
		if i < 0 || j < 0 || l.Epochs[i].Epoch != s.Epochs[j].Epoch {
			break
		}
		from = min(epochEnd(l.Epochs, i, end), epochEnd(s.Epochs, j, end))
	}
	return from
}

// epochAt returns the position of the epoch that contains an offset, or -1 if the first epoch starts later. It skips epochs without records.
func epochAt(epochs []kafka.EpochStart, offset kafka.Offset) int {
	return sort.Search(len(epochs), func(i int) bool { return epochs[i].Start > offset }) - 1
}

// epochEnd returns the end offset of the epoch at position i, but at most limit.
func epochEnd(epochs []kafka.EpochStart, i int, limit kafka.Offset) kafka.Offset {
	if i+1 < len(epochs) {
		return min(epochs[i+1].Start, limit)
	}
	return limit
}
