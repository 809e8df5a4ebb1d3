// Package recovery compares the files of a log with its manifest when the log is opened, and decides what the log has lost. storage.Open gathers the evidence,
// and carries out the result.
//
//kvorum:pure
package recovery

import (
	"slices"
	"sort"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// Evidence is what is known about a log before any batch is verified. All lists are in ascending order.
type Evidence struct {
	// Start is the log start offset. RecoveryPoint comes from the log directory's checkpoint, and is 0 without an entry. Clean is true after a clean shutdown.
	Start, RecoveryPoint kafka.Offset
	Clean                bool
	// Segments lists the segment files. Listed holds the base offsets of the segments that must exist, and RollMarkers the ends of the unflushed ones.
	Segments            []Segment
	Listed, RollMarkers []kafka.Offset
	// Reaches reports whether the segment with the given base offset has a batch at or after an offset.
	Reaches func(base, at kafka.Offset) bool
}

// Segment is a segment file.
type Segment struct {
	Base  kafka.Offset
	Empty bool
}

// Range is the offsets from From up to To.
type Range struct{ From, To kafka.Offset }

// Missing returns the ranges of the lost segments that have a successor, in descending order. Each one must be marked as corrupt, and needs an empty file
// for its repair to fill. The loss of the last segments leaves the end of the log unknown, and is reported by Loaded.Loss instead.
func (e Evidence) Missing() (missing []Range) {
	all := slices.Clone(e.Segments)
	for _, base := range slices.Backward(e.Listed) {
		after := sort.Search(len(all), func(i int) bool { return all[i].Base > base })
		if after == len(all) || all[after].Base <= e.Start || planted.Is(planted.TrustLostLog) {
			continue // The segment is the last one, or all of its records are deleted.
		}
		next, exists := all[after].Base, after > 0 && all[after-1].Base == base
		switch {
		case exists && (!all[after-1].Empty || !e.wasFlushed(base, next)):
			continue
		case !exists && after > 0 && e.Reaches(all[after-1].Base, base):
			continue // Compaction has merged the segment into its predecessor, and the list is an older copy.
		}
		if missing = append(missing, Range{base, next}); !exists {
			all = slices.Insert(all, after, Segment{base, true})
		}
	}
	return missing
}

// wasFlushed reports whether a rolled segment was durable, so that no power loss can have emptied it. An unflushed segment still has its roll marker, and
// log recovery truncates the log there. Without a marker, the segment was flushed even if the checkpoint is older. The exception is an interrupted roll of an
// empty segment, which has not listed the next segment yet.
func (e Evidence) wasFlushed(base, next kafka.Offset) bool {
	marked := slices.ContainsFunc(e.RollMarkers, func(at kafka.Offset) bool { return base < at && at <= next })
	return e.Clean || next <= e.RecoveryPoint || !marked && slices.Contains(e.Listed, next)
}
