package importer

import (
	"slices"

	"kvorum/broker/storage/internal/manifest"
	"kvorum/broker/storage/recovery"
	"kvorum/internal/kafka"
)

// Any of the evidence for the start of a log without a manifest can be missing or out of date, so the rules share one bias. A log start offset that is too low
// only makes the replica report or fetch records that were deleted. An offset that is too high hides records, and other replicas could then delete them. In
// doubt, the offset is too low.

// StartEvidence is what suggests where a log starts, and whether it is tiered.
type StartEvidence struct {
	// Evidence describes the segments. Its Start is the entry in the log directory's checkpoint, or 0. Checkpointed is true if that entry exists even if it
	// is 0, which only a tiered log has.
	recovery.Evidence
	Checkpointed bool
	// ManifestLost is true if the log has had a manifest, so that the listed segments come from the journal.
	ManifestLost bool
	// StoredStart is the log start offset in the deletion state, and StartFile is the one in the name of the start file. Each is kafka.NoOffset if the log had no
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

// InferStart returns the log start offset, and whether the records from there up to the first segment may be remote.
func InferStart(e StartEvidence) (kafka.Offset, manifest.Tiering) {
	start := e.Start
	// The deletion state changes with the offset, and the checkpoint only periodically. But a stored offset below the first segment belongs either to a tiered
	// log or to one that has lost segments. If the checkpoint has no positive offset, the next steps must tell those apart.
	if e.StoredStart != kafka.NoOffset && (start > 0 || len(e.Segments) == 0 || e.StoredStart >= e.Segments[0].Base) {
		start = e.StoredStart
	}
	if e.StartFile != kafka.NoOffset {
		return e.verifiedStartFile(), manifest.Tiered
	}
	if len(e.Segments) == 0 {
		return start, manifest.Untiered
	}
	first, stored := e.Segments[0].Base, max(e.StoredStart, 0)
	e.Start = max(start, stored)
	for _, r := range e.Missing() {
		if !slices.ContainsFunc(e.Segments, func(s recovery.Segment) bool { return s.Base == r.From }) && stored >= r.From {
			start = stored // The loss explains why the stored offset is below the first segment.
		}
		first = min(first, r.From)
	}
	return e.inferWithoutStartFile(start, first)
}

// verifiedStartFile returns the log start offset of a log with a start file. The name of that file has no checksum, so the deletion state overrides it.
// The exception is a crash during a restart from remote storage, which renamed the start file first. The state is then the older of the two, and the leader
// epochs no longer reach back to it.
func (e StartEvidence) verifiedStartFile() kafka.Offset {
	if e.StoredStart == kafka.NoOffset || e.StoredStart < e.StartFile && (len(e.Epochs) == 0 || e.Epochs[0].Start > e.StoredStart) {
		return e.StartFile
	}
	return e.StoredStart
}

// inferWithoutStartFile handles a log that has segments but no start file. If it is tiered, it comes from Apache Kafka or has just become tiered. first is the
// base offset of the first segment, even if that is missing.
func (e StartEvidence) inferWithoutStartFile(start, first kafka.Offset) (kafka.Offset, manifest.Tiering) {
	checkpointed := e.Checkpointed || start > 0
	switch {
	case !e.TopicTiered:
		// The config may be out of date. The log can be tiered only if both the checkpoint and the leader epochs reach below the first segment.
		if !checkpointed || start >= first || len(e.Epochs) == 0 || e.Epochs[0].Start >= first {
			return start, manifest.Untiered
		}
		// Only a tiered log has a checkpoint of 0. Any other offset may also be a checkpoint that retention overtook before a crash.
		if start > 0 && (e.Clean || e.BrokerTiers) && !e.ConfirmsUntiered() {
			return start, manifest.Presumed
		} else if start > 0 {
			return start, manifest.Untiered
		}
	case checkpointed:
	case len(e.Listed) > 0 && !e.ManifestLost: // Apache Kafka removes the list, so only ordinary retention has deleted segments. The epochs may predate that.
		start = min(first, e.Listed[0])
	case len(e.Epochs) > 0:
		start = min(first, e.Epochs[0].Start)
	case !e.EpochsLost: // An intact checkpoint without epochs shows that the log has no earlier records.
		start = first
	}
	if start < first {
		return start, manifest.Tiered
	}
	return start, manifest.Untiered
}
