// Package recovery decides what the files, the checkpoints and the config of a log mean when the log is opened: where the log starts, whether it is
// tiered, and what it has lost. storage.Open gathers the evidence, and carries out the result.
//
// Any piece of evidence can be missing or out of date, so the rules share one bias. A log start offset that is too low only makes the replica report or
// fetch records that were deleted. An offset that is too high hides records, and other replicas could then delete them. In doubt, the offset is too low.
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
	// LogStart and RecoveryPoint come from the log directory's checkpoints, and are 0 without an entry. HasLogStart is true if the entry is 0, which only a
	// tiered log has. Clean is true after a clean shutdown.
	LogStart, RecoveryPoint kafka.Offset
	HasLogStart, Clean      bool

	// Segments lists the segment files. Listed holds the base offsets in the segment list, and RollMarkers holds the offsets of the roll markers.
	Segments            []Segment
	Listed, RollMarkers []kafka.Offset
	// Reaches reports whether the segment with the given base offset has a batch at or after an offset.
	Reaches func(base, at kafka.Offset) bool

	// StoredStart is the log start offset in the deletion state, and StartFile is the one in the name of the start file. Each is kafka.NoOffset if the log has no
	// such file.
	StoredStart, StartFile kafka.Offset
	// Epochs is the leader epoch checkpoint. EpochsLost is true if that file is missing or corrupt.
	Epochs     []kafka.EpochStart
	EpochsLost bool

	// TopicTiered is true if the config enables tiered storage for the topic, and BrokerTiers is true if it enables tiered storage on the broker.
	// The config may come from old metadata. ConfirmsUntiered reports whether up-to-date metadata shows that the topic is not tiered.
	TopicTiered, BrokerTiers bool
	ConfirmsUntiered         func() bool
}

// Segment is a segment file.
type Segment struct {
	Base  kafka.Offset
	Empty bool
}

// Range is the offsets from From up to To.
type Range struct{ From, To kafka.Offset }

// Plan is the state in which a log is opened.
type Plan struct {
	// Start is the log start offset. Unless RemotePrefix is true, the log cannot start before its first segment.
	Start kafka.Offset
	// StartFile is true if the log has or needs a start file, which must then record Start. Presumed is true if the log lacks that file and may nevertheless be
	// tiered (see tier.Presumed).
	StartFile, Presumed bool
	// RemotePrefix is true if the records from Start up to the first segment are in remote storage.
	RemotePrefix bool
	// Missing lists the ranges of the lost segments that have a successor, in descending order. Each one must be marked as corrupt, and needs an empty file
	// for its repair to fill. The loss of the last segments leaves the end of the log unknown, and is reported by Loaded.Loss instead.
	Missing []Range
}

// Decide returns the plan for a log. Each step refines the log start offset of the previous one.
func Decide(e Evidence) Plan {
	p := Plan{Start: e.LogStart}
	// The deletion state changes with the offset, and the checkpoint only periodically. But a stored offset below the first segment belongs either to a tiered
	// log or to one that has lost segments. If the checkpoint has no positive offset, the next two steps must tell those apart.
	if e.StoredStart != kafka.NoOffset && (e.LogStart > 0 || len(e.Segments) == 0 || e.StoredStart >= e.Segments[0].Base) {
		p.Start = e.StoredStart
	}
	segments := p.findMissing(e)
	switch {
	case e.StartFile != kafka.NoOffset:
		p.Start, p.StartFile = e.verifiedStartFile(), true
	case len(segments) > 0:
		p.inferStart(e, segments[0].Base)
	}
	p.RemotePrefix = (p.StartFile || p.Presumed) && len(segments) > 0 && p.Start < segments[0].Base
	return p
}

// findMissing compares the segments with the segment list, and returns them including the missing ones.
func (p *Plan) findMissing(e Evidence) []Segment {
	all, stored := slices.Clone(e.Segments), max(e.StoredStart, 0)
	for _, base := range slices.Backward(e.Listed) {
		after := sort.Search(len(all), func(i int) bool { return all[i].Base > base })
		if after == len(all) || all[after].Base <= max(p.Start, stored) || planted.Is(planted.TrustLostLog) {
			continue // The segment is the last one, or all of its records are deleted.
		}
		next, exists := all[after].Base, after > 0 && all[after-1].Base == base
		switch {
		case exists && (!all[after-1].Empty || !e.wasFlushed(base, next)):
			continue
		case !exists && after > 0 && e.Reaches(all[after-1].Base, base):
			continue // Compaction has merged the segment into its predecessor, and the list is an older copy.
		}
		if p.Missing = append(p.Missing, Range{base, next}); exists {
			continue
		}
		// The loss explains why the stored offset is below the first segment, so that offset applies.
		if all = slices.Insert(all, after, Segment{base, true}); stored >= base {
			p.Start = stored
		}
	}
	return all
}

// wasFlushed reports whether a rolled segment was durable, so that no power loss can have emptied it. An unflushed segment still has its roll marker, and
// log recovery truncates the log there. Without a marker, the segment was flushed even if the checkpoint is older. The exception is an interrupted roll of an
// empty segment, which has not listed the next segment yet.
func (e Evidence) wasFlushed(base, next kafka.Offset) bool {
	marked := slices.ContainsFunc(e.RollMarkers, func(at kafka.Offset) bool { return base < at && at <= next })
	return e.Clean || next <= e.RecoveryPoint || !marked && slices.Contains(e.Listed, next)
}

// verifiedStartFile returns the log start offset of a log with a start file. The name of that file has no checksum, so the deletion state overrides it.
// The exception is a crash during a restart from remote storage, which renames the start file first. The state is then the older of the two, and the leader
// epochs no longer reach back to it.
func (e Evidence) verifiedStartFile() kafka.Offset {
	if e.StoredStart == kafka.NoOffset || e.StoredStart < e.StartFile && (len(e.Epochs) == 0 || e.Epochs[0].Start > e.StoredStart) {
		return e.StartFile
	}
	return e.StoredStart
}

// inferStart handles a log that has segments but no start file. If it is tiered, it comes from Apache Kafka or has just become tiered. first is the base
// offset of the first segment.
func (p *Plan) inferStart(e Evidence, first kafka.Offset) {
	checkpointed := e.HasLogStart || p.Start > 0
	switch {
	case !e.TopicTiered:
		// The config may be out of date. The log can be tiered only if both the checkpoint and the leader epochs reach below the first segment.
		if !checkpointed || p.Start >= first || len(e.Epochs) == 0 || e.Epochs[0].Start >= first {
			return
		}
		// Only a tiered log has a checkpoint of 0. Any other offset may also be a checkpoint that retention overtook before a crash.
		if p.Start > 0 {
			p.Presumed = (e.Clean || e.BrokerTiers) && !e.ConfirmsUntiered()
			return
		}
	case checkpointed:
	case len(e.Listed) > 0: // Apache Kafka removes the list, so only ordinary retention has deleted segments. The epochs may predate that.
		p.Start = min(first, e.Listed[0])
	case len(e.Epochs) > 0:
		p.Start = min(first, e.Epochs[0].Start)
	case !e.EpochsLost: // An intact checkpoint without epochs shows that the log has no earlier records.
		p.Start = first
	}
	p.StartFile = p.Start < first
}
