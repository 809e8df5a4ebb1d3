package core

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// releaseBytes is the size of the local segments after which one task verifies no more, so that a full disk gets space after each large segment.
const releaseBytes = 256 << 20

// Release is the deletion of one local segment.
type Release struct {
	// End is the segment's end offset, with the leader epoch of the record before it.
	End kafka.EpochOffset
	// Copies lists the remote segments that the replica must verify first, in addition to the copies of the preceding releases.
	Copies []Segment
}

// Releases returns the deletions of at most limit local segments below an offset, oldest first. It stops at a segment without a usable remote copy.
func (c *Catalog) Releases(l Log, below kafka.Offset, limit int) (all []Release) {
	covered, size := l.LocalStart(), int64(0)
	for i, next := range l.Segments[1:] {
		if next.Base <= l.Start {
			continue // The segment has no records left.
		}
		copies, ok := c.covering(l, covered, next.Base, l.usable)
		if next.Base > below || len(all) == limit || size >= releaseBytes || !ok && !planted.Is(planted.DeleteLocalPastHole) {
			break
		}
		if len(copies) > 0 {
			covered = copies[len(copies)-1].Last + 1
		}
		if planted.Is(planted.DeleteLocalUnverified) {
			copies = nil
		}
		// Compaction may have emptied the segments before the first epoch. They are released together with a later one.
		if len(all) > 0 && all[len(all)-1].End.Epoch == kafka.NoEpoch {
			copies, all = append(all[len(all)-1].Copies, copies...), all[:len(all)-1]
		}
		all = append(all, Release{End: l.withLastEpoch(next.Base), Copies: copies})
		size += l.Segments[i].Size
	}
	return slices.DeleteFunc(all, func(r Release) bool { return r.End.Epoch == kafka.NoEpoch })
}
