package core

import (
	"math"
	"slices"

	"kvorum/internal/kafka"
)

// NextCopy returns the local segment to copy next, in state CopyStarted. The caller sets ID, Broker, EventMs and TxnIndexEmpty.
//
// Segments are copied oldest first. A segment must end at or below the last stable offset, so that remote storage holds only committed records of
// completed transactions.
func (l Leader) NextCopy(nowMs int64) (Segment, bool) {
	if !l.CatalogCurrent || l.Policy.CopyDisabled {
		return Segment{}, false
	}
	copied, local := l.Catalog.CopiedEnd(l.Log), l.Log.Segments
	next := slices.IndexFunc(local, func(s LocalSegment) bool { return s.Base > copied })
	if next < 0 || local[next].Base > l.Log.LastStable {
		return Segment{}, false
	}
	s, end := local[next-1], local[next].Base
	epochs := l.Log.epochsOf(s.Base, end)
	if len(epochs) == 0 || epochs[0].Start > copied || s.Size > math.MaxInt32 || !l.Policy.lagReached(nowMs-s.MaxTimestampMs, sizeFrom(local, end)) {
		return Segment{}, false
	}
	return Segment{Start: s.Base, Last: end - 1, MaxTimestampMs: s.MaxTimestampMs, Epochs: epochs, Size: int32(s.Size)}, true
}

// lagReached reports whether a segment has waited long enough. A timestamp in the future does not delay the copy, because the disk would fill meanwhile.
func (p Policy) lagReached(ageMs, newerBytes int64) bool {
	return p.CopyLagMs != Unlimited && (ageMs < 0 || ageMs >= p.CopyLagMs) || p.CopyLagBytes != Unlimited && newerBytes >= p.CopyLagBytes
}

// epochsOf returns the leader epochs that have records in the range [from, end). The first epoch starts after from if the log start offset does.
func (l Log) epochsOf(from, end kafka.Offset) []kafka.EpochStart {
	var epochs []kafka.EpochStart
	for i, e := range l.Epochs {
		if e.Start = max(e.Start, from); e.Start < epochEnd(l.Epochs, i, end) {
			epochs = append(epochs, e)
		}
	}
	return epochs
}

// sizeFrom returns the size of the local segments that begin at or after an offset.
func sizeFrom(local []LocalSegment, from kafka.Offset) (size int64) {
	for i := len(local) - 1; i >= 0 && local[i].Base >= from; i-- {
		size += local[i].Size
	}
	return size
}
