package core

import (
	"math"
	"slices"

	"kvorum/broker/storage/tier"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// NextCopy returns the local segment to copy next, in state CopyStarted. The caller sets ID, Broker, EventMs and TxnIndexEmpty.
//
// Segments are copied oldest first. A segment must end at or below the last stable offset, so that remote storage holds only committed records of
// completed transactions. The copy of a segment also covers the preceding segments that compaction has emptied, because Aiven's plugin cannot read an
// empty object.
func (l Leader) NextCopy(nowMs int64) (Segment, bool) {
	if !l.CatalogCurrent || l.Mode != Tiered || l.Policy.CopyDisabled || len(l.Log.Epochs) == 0 {
		return Segment{}, false
	}
	from, local := l.nextOffsetToCopy(), l.Log.Segments
	first := slices.IndexFunc(local, func(s tier.LocalSegment) bool { return s.Base > from }) - 1
	if first < 0 {
		return Segment{}, false
	}
	next := first + 1
	for next < len(local) && local[next-1].Size == 0 {
		next++
	}
	if next == len(local) || local[next].Base > l.Log.LastStable && !planted.Is(planted.CopyUncommitted) {
		return Segment{}, false
	}
	s, start, end := local[next-1], local[first].Base, local[next].Base
	s.ArrivalMs = min(s.ArrivalMs, nowMs) // The clock may have been ahead, which would hold up retention for as long.
	if s.Size > math.MaxInt32 || !l.Policy.lagReached(nowMs-s.LargestTimestampMs(), sizeFrom(local, end)) {
		return Segment{}, false
	}
	return Segment{
		Start: start, Last: end - 1, MaxTimestampMs: s.LargestTimestampMs(), Arrival: arrivalAt(s.ArrivalMs), Epochs: l.Log.epochsOf(start, end), Size: int32(s.Size),
	}, true
}

// nextOffsetToCopy returns an offset in the local segment to copy next. It skips segments without a leader epoch.
//
// The order is reversed in a range that only a diverged segment holds. Apache Kafka reads an offset from the closest preceding segment of its epoch, so a
// copy of the range's first part would hide the rest.
func (l Leader) nextOffsetToCopy() kafka.Offset {
	from := l.Catalog.coveredEnd(l.Log, max(l.Log.LocalStart(), l.Log.firstSegmentWithEpoch()), l.Log.End)
	diverged, ok := l.Catalog.Find(l.Log, from)
	if !ok {
		return from
	}
	end := l.Log.End
	for _, s := range slices.Backward(l.Log.Segments) {
		if from < s.Base && s.Base < diverged.End && l.Catalog.coveredEnd(l.Log, s.Base, end) < end {
			return s.Base
		}
		end = s.Base
	}
	return from
}

// lagReached reports whether a segment has waited long enough. A timestamp in the future does not delay the copy, because the disk would fill up.
func (p Policy) lagReached(ageMs, newerBytes int64) bool {
	return p.CopyLagMs >= 0 && (ageMs < 0 || ageMs >= p.CopyLagMs) || p.CopyLagBytes >= 0 && newerBytes >= p.CopyLagBytes
}

// epochsOf returns the leader epochs that have records in the range [from, end). The first epoch starts after from if the log's first epoch does.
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
func sizeFrom(local []tier.LocalSegment, from kafka.Offset) (size int64) {
	for i := len(local) - 1; i >= 0 && local[i].Base >= from; i-- {
		size += local[i].Size
	}
	return size
}
