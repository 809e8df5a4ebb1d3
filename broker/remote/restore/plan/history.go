package plan

import (
	"bytes"
	"cmp"
	"slices"

	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/core"
	"kvorum/broker/storage/tier"
	"kvorum/internal/kafka"
)

// History holds the remote segments of one partition. After an unclean election, they can belong to several histories of the same offsets.
type History struct {
	// Segments are valid and complete in the bucket. They are in the order of [SortSegments].
	Segments []core.Segment
	// Tip is the first segment whose indexes are intact. Epochs is its leader epoch index, which identifies the history that is restored.
	Tip    core.Segment
	Epochs []kafka.EpochStart
	// OpenTransactions is true if the tip's producer snapshot has an open transaction. FirstUnstable is then the first offset of the earliest one.
	OpenTransactions bool
	FirstUnstable    kafka.Offset
	// Unusable holds the leader epoch and the end offset of each segment that is incomplete or corrupt, as far as they are known.
	Unusable []format.Position
}

// HighestEpoch returns the highest leader epoch of any segment.
func (h History) HighestEpoch() (highest kafka.LeaderEpoch) {
	for _, s := range h.Segments {
		highest = max(highest, s.Epochs[len(s.Epochs)-1].Epoch)
	}
	return highest
}

// SortSegments sorts segments by their suitability as the end of the restored log: the highest leader epoch first, then the highest offset, as in an
// election that compares logs.
func SortSegments(segments []core.Segment) {
	slices.SortFunc(segments, func(a, b core.Segment) int {
		return cmp.Or(cmp.Compare(b.LastEpoch(), a.LastEpoch()), cmp.Compare(b.Last, a.Last), cmp.Compare(a.Start, b.Start), bytes.Compare(a.ID[:], b.ID[:]),
			bytes.Compare(a.Custom, b.Custom))
	})
}

// EndsLineage reports whether a leader epoch index agrees with the last record of a segment.
func EndsLineage(s core.Segment, epochs []kafka.EpochStart) bool {
	epoch := core.Segment{Epochs: epochs, Last: s.Last}.LastEpoch()
	return epoch != kafka.NoEpoch && epoch == s.LastEpoch()
}

// EndOf returns the offset up to which a segment belongs to the restored history. Its later records were truncated after an unclean election.
func (h History) EndOf(s core.Segment) kafka.Offset {
	for _, e := range h.Epochs {
		if e.Start > s.Start && e.Start <= s.Last && !slices.Contains(s.Epochs, e) {
			return e.Start
		}
	}
	return min(s.Last, h.Tip.Last) + 1
}

// replaces reports whether the history has a later leader that wrote offsets of a generation again, after an unclean election.
func (h History) replaces(g *format.Generation) bool {
	return slices.ContainsFunc(h.Epochs, func(e kafka.EpochStart) bool { return e.Epoch > g.Epoch && e.Start < g.End })
}

// CatalogRecords returns the two records that add a finished segment to the catalog.
func CatalogRecords(id core.Partition, s core.Segment) [2]core.Record {
	finished := core.Segment{ID: s.ID, Broker: s.Broker, EventMs: s.EventMs, Custom: s.Custom, State: core.CopyFinished}
	return [...]core.Record{{Type: core.SegmentAdded, Partition: id, Segment: s}, {Type: core.SegmentUpdated, Partition: id, Segment: finished}}
}

// restore selects the segments of the tip's history from logStart on. It reads them through a catalog, exactly as the new brokers will.
//
// The log starts at the first offset that a segment holds, because retention deletes the oldest segments. A later range without a segment is a hole. The
// records before a hole are restored, so that the operator decides whether to give them up.
func (h History) restore(id core.Partition, logStart kafka.Offset) Partition {
	end := h.Tip.Last + 1
	if len(h.Epochs) == 0 || end <= logStart {
		return Partition{RecoveryPoint: RecoveryPoint{Start: logStart, End: logStart, TimeMs: -1}}
	}
	var catalog core.Catalog
	// A segment can join the history only where it starts or where an epoch starts.
	entries := []kafka.Offset{logStart}
	for _, s := range slices.Backward(h.Segments) { // In descending order, each insertion would shift all earlier ones.
		for _, r := range CatalogRecords(id, s) {
			_ = catalog.Apply(r) // A finish always follows its start.
		}
		entries = append(entries, s.Start, s.Epochs[0].Start)
	}
	for _, e := range h.Epochs {
		entries = append(entries, e.Start)
	}
	slices.Sort(entries)
	log := core.Log{Layout: tier.Layout{Start: logStart, LastStable: end, End: end, Epochs: h.Epochs}}
	// Producers choose the timestamps, so one may be later than the upload.
	p := Partition{RecoveryPoint: RecoveryPoint{End: end, TimeMs: min(h.Tip.MaxTimestampMs, h.Tip.EventMs), OpenTransactions: h.OpenTransactions}}
	p.Tip, p.CatalogBytes = CatalogRecords(id, h.Tip)[0].Append(nil), catalog.MemoryBytes()
	next := logStart
	for _, from := range entries {
		if from < next {
			continue
		}
		for e := range catalog.Extents(log, from) {
			switch {
			case p.Segments == nil:
				p.Start = e.From
			case e.From > next:
				p.Holes, p.LostOffsets = append(p.Holes, Range{next, e.From}), p.LostOffsets+int64(e.From-next)
			}
			e.Segment.State = core.CopyStarted
			p.Segments, next = append(p.Segments, CatalogRecords(id, e.Segment)[0].Append(nil)), e.End
		}
	}
	return p
}
