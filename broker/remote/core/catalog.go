package core

import (
	"fmt"
	"iter"
	"slices"
	"sort"

	"kvorum/internal/kafka"
)

// Catalog is the fold of one partition's records in __remote_log_metadata. The zero value is an empty catalog. It is not safe for concurrent use.
//
// Replicas roll at different offsets, so segments overlap after an election, and an unclean election leaves two histories for the same offsets. The
// catalog therefore finds segments by leader epoch and offset, which together identify one record.
type Catalog struct {
	segments map[SegmentID]*Segment
	epochs   map[kafka.LeaderEpoch]*epochIndex
}

// epochIndex lists the segments in state CopyFinished that have records of one leader epoch.
type epochIndex struct {
	// spans is sorted by first offset.
	spans []span
	// longest is at least the length of every span. It bounds the backward search for the spans that contain an offset.
	longest kafka.Offset
	// deletedEnd is the offset after the last record of this epoch in any finished segment whose deletion has started.
	deletedEnd kafka.Offset
}

// span is the range of offsets that one segment has in one leader epoch.
type span struct {
	first, end kafka.Offset
	segment    *Segment
}

// Apply folds a valid record into the catalog. A repeated record has no effect. An error means that the record was dropped, as Apache Kafka drops it, and
// that the catalog remains usable: a deposed leader may finish a copy that its successor has already deleted.
func (c *Catalog) Apply(r Record) error {
	s := c.segments[r.Segment.ID]
	if r.Type == SegmentAdded {
		if c.segments == nil {
			c.segments, c.epochs = map[SegmentID]*Segment{}, map[kafka.LeaderEpoch]*epochIndex{}
		}
		if s == nil {
			c.segments[r.Segment.ID] = new(r.Segment)
		}
		return nil
	}
	to := r.Segment.State
	switch {
	case s == nil:
		return fmt.Errorf("remote segment %s of %s is not in the catalog", r.Segment.ID, r.Partition.TopicPartition)
	case to == s.State:
		return nil
	case to != s.State+1 && (s.State != CopyStarted || to != DeleteStarted):
		return fmt.Errorf("remote segment %s of %s cannot change from state %d to state %d", s.ID, r.Partition.TopicPartition, s.State, to)
	case to == CopyFinished:
		c.index(s)
	case to == DeleteFinished:
		delete(c.segments, s.ID)
	case s.State == CopyFinished:
		c.unindex(s)
	}
	s.State, s.Broker, s.EventMs, s.Custom = to, r.Segment.Broker, r.Segment.EventMs, r.Segment.Custom
	return nil
}

// Segment returns a segment in any state before DeleteFinished.
func (c *Catalog) Segment(id SegmentID) (Segment, bool) {
	if s := c.segments[id]; s != nil {
		return *s, true
	}
	return Segment{}, false
}

// All yields the segments in any state before DeleteFinished, in no particular order.
func (c *Catalog) All() iter.Seq[Segment] {
	return func(yield func(Segment) bool) {
		for _, s := range c.segments {
			if !yield(*s) {
				return
			}
		}
	}
}

// Len returns the number of segments that All yields.
func (c *Catalog) Len() int { return len(c.segments) }

// spans yields the leader epochs in which the segment has records.
func (s *Segment) spans() iter.Seq2[kafka.LeaderEpoch, span] {
	return func(yield func(kafka.LeaderEpoch, span) bool) {
		for i, e := range s.Epochs {
			in := span{max(e.Start, s.Start), epochEnd(s.Epochs, i, s.Last+1), s}
			if in.first < in.end && !yield(e.Epoch, in) {
				return
			}
		}
	}
}

func (c *Catalog) index(s *Segment) {
	for epoch, in := range s.spans() {
		x := c.epochs[epoch]
		if x == nil {
			x = new(epochIndex)
			c.epochs[epoch] = x
		}
		x.spans, x.longest = slices.Insert(x.spans, x.after(in.first), in), max(x.longest, in.end-in.first)
	}
}

func (c *Catalog) unindex(s *Segment) {
	for epoch, in := range s.spans() {
		x := c.epochs[epoch]
		i := x.after(in.first) - 1
		for x.spans[i].segment != s {
			i--
		}
		// Retention removes the oldest segments, so shifting the front of the list is cheaper than shifting the rest.
		copy(x.spans[1:], x.spans[:i])
		x.spans[0] = span{}
		x.spans, x.deletedEnd = x.spans[1:], max(x.deletedEnd, in.end)
	}
}

// after returns the position of the first span that begins after an offset.
func (x *epochIndex) after(offset kafka.Offset) int {
	return sort.Search(len(x.spans), func(i int) bool { return x.spans[i].first > offset })
}

// holding yields the finished segments that contain the record with the given leader epoch and offset.
func (c *Catalog) holding(epoch kafka.LeaderEpoch, offset kafka.Offset) iter.Seq[*Segment] {
	return func(yield func(*Segment) bool) {
		x := c.epochs[epoch]
		if x == nil {
			return
		}
		for i := x.after(offset) - 1; i >= 0 && offset-x.spans[i].first < x.longest; i-- {
			if offset < x.spans[i].end && !yield(x.spans[i].segment) {
				return
			}
		}
	}
}
