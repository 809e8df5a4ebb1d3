package storage

import (
	"slices"

	"kvorum/internal/kafka"
)

// FirstSegmentBase returns the base offset of the first segment. It acquires no lock.
func (l *Log) FirstSegmentBase() kafka.Offset { return (*l.segments.Load())[0].base }

// sizedSegment identifies a segment and its size, to detect that it was replaced or truncated.
type sizedSegment struct {
	segment *segment
	size    int64
}

// SegmentSet identifies the inactive segments of a log at one point in time.
type SegmentSet struct{ files []sizedSegment }

// Extends reports whether s starts with all segments of an earlier set, so that none of them has been deleted, replaced or truncated.
func (s SegmentSet) Extends(earlier SegmentSet) bool {
	return len(s.files) >= len(earlier.files) && slices.Equal(s.files[:len(earlier.files)], earlier.files)
}

// InactiveSegments returns all segments except the active one. It acquires no lock.
func (l *Log) InactiveSegments() SegmentSet {
	all := *l.segments.Load()
	files := make([]sizedSegment, 0, len(all))
	for _, s := range all[:len(all)-1] {
		files = append(files, sizedSegment{s, s.size.Load()})
	}
	return SegmentSet{files}
}

// SegmentCount returns the number of segments in the log.
func (l *Log) SegmentCount() int { return len(*l.segments.Load()) }
