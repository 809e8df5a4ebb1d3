package core

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"slices"
	"sort"

	"kvorum/internal/kafka"
)

// Catalog is the fold of one partition's records in __remote_log_metadata. The zero value is an empty catalog. Only Apply modifies it, so the other
// methods may run concurrently with each other.
//
// Replicas roll at different offsets, so segments overlap after an election, and an unclean election leaves two histories for the same offsets. The
// catalog therefore finds segments by leader epoch and offset, which together identify one record.
type Catalog struct {
	segments map[SegmentID]*entry
	epochs   map[kafka.LeaderEpoch]*epochIndex
	// segmentBytes is the sum of the entries' memory estimates.
	segmentBytes int64
}

// epochIndex lists the segments in state CopyFinished that have records of one leader epoch.
type epochIndex struct {
	// spans is sorted by compareSpans.
	spans []span
	// longest is at least the length of every span. It bounds the backward search for the spans that contain an offset.
	longest kafka.Offset
	// deletedEnd is the offset after the last record of this epoch that has lost its last finished segment to a deletion.
	deletedEnd kafka.Offset
}

// span is the range of offsets that one segment has in one leader epoch.
type span struct {
	first, end kafka.Offset
	entry      *entry
}

// compareSpans orders spans by first offset, and then by the time at which the copy finished, so that lookups prefer the latest of two equal copies. The
// order does not depend on the order of insertion, which a snapshot does not preserve.
func compareSpans(a, b span) int {
	if a.first != b.first {
		return cmp.Compare(a.first, b.first)
	}
	return cmp.Or(cmp.Compare(a.entry.eventMs, b.entry.eventMs), bytes.Compare(a.entry.id[:], b.entry.id[:]))
}

// Apply folds a valid record into the catalog. A repeated record has no effect. An error means that the record was dropped, as Apache Kafka drops it, and
// that the catalog remains usable: a deposed leader may finish a copy that its successor has already deleted.
func (c *Catalog) Apply(r Record) error {
	e := c.segments[r.Segment.ID]
	if r.Type == SegmentAdded {
		if c.segments == nil {
			c.segments = map[SegmentID]*entry{}
		}
		if e == nil {
			c.add(&r.Segment)
		}
		return nil
	}
	to := r.Segment.State
	switch noticed := c.segments[r.Segment.ID.Notice()]; {
	case e == nil && noticed != nil && to == DeleteFinished:
		noticed.condemned = true
		return nil
	case e == nil:
		return fmt.Errorf("remote segment %s of %s is not in the catalog", r.Segment.ID, r.Partition.TopicPartition)
	case to == e.state:
		return nil
	case to != e.state+1 && (e.state != CopyStarted || to != DeleteStarted):
		return fmt.Errorf("remote segment %s of %s cannot change from state %d to state %d", e.id, r.Partition.TopicPartition, e.state, to)
	case to == DeleteFinished:
		c.remove(e)
		return nil
	case e.state == CopyFinished:
		c.unindex(e)
	}
	c.segmentBytes -= e.memoryBytes()
	e.update(&r.Segment)
	c.segmentBytes += e.memoryBytes()
	if to == CopyFinished {
		c.index(e)
	}
	return nil
}

func (c *Catalog) add(s *Segment) *entry {
	e := newEntry(s)
	c.segments[e.id] = e
	c.segmentBytes += e.memoryBytes()
	return e
}

func (c *Catalog) remove(e *entry) {
	c.segmentBytes -= e.memoryBytes()
	if delete(c.segments, e.id); len(c.segments) == 0 {
		c.segments = nil // A map never shrinks.
	}
}

// Segment returns a segment in any state before DeleteFinished.
func (c *Catalog) Segment(id SegmentID) (Segment, bool) {
	if e := c.segments[id]; e != nil {
		return e.segment(), true
	}
	return Segment{}, false
}

// All yields the segments in any state before DeleteFinished, in no particular order.
func (c *Catalog) All() iter.Seq[Segment] {
	return func(yield func(Segment) bool) {
		for _, e := range c.segments {
			if !yield(e.segment()) {
				return
			}
		}
	}
}

// Len returns the number of segments that All yields.
func (c *Catalog) Len() int { return len(c.segments) }

// MemoryBytes estimates the memory that the catalog uses.
func (c *Catalog) MemoryBytes() int64 { return c.segmentBytes + int64(len(c.epochs))*epochIndexBytes }

// epochIndex returns the index of a leader epoch, and creates it if necessary.
func (c *Catalog) epochIndex(epoch kafka.LeaderEpoch) *epochIndex {
	x := c.epochs[epoch]
	if x == nil {
		if c.epochs == nil {
			c.epochs = map[kafka.LeaderEpoch]*epochIndex{}
		}
		x = new(epochIndex)
		c.epochs[epoch] = x
	}
	return x
}

func (c *Catalog) index(e *entry) {
	for epoch, in := range e.spans() {
		x := c.epochIndex(epoch)
		i, _ := slices.BinarySearchFunc(x.spans, in, compareSpans)
		x.spans, x.longest = slices.Insert(x.spans, i, in), max(x.longest, in.end-in.first)
	}
}

func (c *Catalog) unindex(e *entry) {
	for epoch, in := range e.spans() {
		x := c.epochs[epoch]
		i, _ := slices.BinarySearchFunc(x.spans, in, compareSpans)
		// Retention removes the oldest segments, so shifting the front of the list is cheaper than shifting the rest.
		copy(x.spans[1:], x.spans[:i])
		x.spans[0] = span{}
		x.spans = x.spans[1:]
		// The deletion of a segment that others replace is no evidence that records were deleted.
		if end := x.heldFrom(in); end > in.first {
			x.deletedEnd = max(x.deletedEnd, end)
		}
		if len(x.spans) == 0 {
			x.spans = nil // The index outlives its spans and must not retain their array.
		}
	}
}

// heldFrom returns the offset from which the index holds all offsets up to the end of a span. The result is exact only within that span.
func (x *epochIndex) heldFrom(in span) kafka.Offset {
	from := in.end
	for i := x.after(from-1) - 1; i >= 0 && from > in.first && from-x.spans[i].first <= x.longest; i-- {
		if x.spans[i].end >= from {
			from = min(from, x.spans[i].first)
		}
	}
	return from
}

// after returns the position of the first span that begins after an offset.
func (x *epochIndex) after(offset kafka.Offset) int {
	return sort.Search(len(x.spans), func(i int) bool { return x.spans[i].first > offset })
}

// holding yields the finished segments that contain the record with the given leader epoch and offset.
func (c *Catalog) holding(epoch kafka.LeaderEpoch, offset kafka.Offset) iter.Seq[Segment] {
	return func(yield func(Segment) bool) {
		x := c.epochs[epoch]
		if x == nil {
			return
		}
		for i := x.after(offset) - 1; i >= 0 && offset-x.spans[i].first < x.longest; i-- {
			if offset < x.spans[i].end && !yield(x.spans[i].entry.segment()) {
				return
			}
		}
	}
}
