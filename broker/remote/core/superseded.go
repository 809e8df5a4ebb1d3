package core

import (
	"slices"

	"kvorum/internal/planted"
)

// abandonedAfterMs is the age at which a leader deletes the unfinished copy of a broker that does not delete it itself.
const abandonedAfterMs = 3_600_000

// Settling reports whether the segment's deletion started less than settleMs ago, by either broker's clock. A bucket can complete a request after the
// uploader has canceled it or died. The objects of an unfinished copy are therefore deleted twice, and the second deletion waits for such requests.
func (s Segment) Settling(nowMs, settleMs int64) bool {
	return s.State == DeleteStarted && max(nowMs-s.EventMs, s.EventMs-nowMs) < settleMs
}

// uploadEnded reports whether an unfinished copy receives no more objects, which would be orphans after its deletion. Only the uploader knows that for
// certain, so the leader takes over only from Apache Kafka brokers and from brokers that no longer host the partition.
func (l Leader) uploadEnded(s Segment, nowMs int64) bool {
	if s.Broker == l.Broker {
		return s.ID != l.Copying
	}
	return l.Leads && (!slices.Contains(l.KvorumReplicas, s.Broker) && nowMs-s.EventMs >= abandonedAfterMs || planted.Is(planted.DeleteRunningUpload))
}

// Superseded returns the unfinished, defective and condemned copies that any replica may delete, by ascending start offset. The caller must first verify the
// objects of their Replacements.
//
// The record that finishes a copy may still be in flight, and replicas delete their local segments once it has arrived. A defective copy may be readable
// in part. Both are therefore deleted only after other segments hold all of their offsets.
func (l Leader) Superseded(nowMs int64) []Segment {
	return l.Catalog.selected(func(s Segment) bool {
		unfinished := s.State == CopyStarted && l.uploadEnded(s, nowMs)
		if !unfinished && (s.State != CopyFinished || !l.Log.Defective[s.ID] && !s.Condemned || !l.Leads || !l.Log.endsWithin(s)) {
			return false
		}
		_, replaced := l.Replacements(s)
		return replaced || unfinished && planted.Is(planted.DeleteUnreplacedCopy)
	})
}

// endsWithin reports whether the last record of a segment belongs to the log.
func (l Log) endsWithin(s Segment) bool {
	return s.Last >= l.Start && l.agreesUntil(&s, s.Last) > s.Last
}

// Replacements returns other segments that hold the log's records at all offsets of a segment. A diverged segment can replace an unfinished copy,
// because the leader may no longer have the records to copy them again.
func (l Leader) Replacements(s Segment) ([]Segment, bool) {
	from := max(s.Start, l.Log.ProvenStart)
	if s.Last < from && s.Last >= l.Log.provenFor(s) {
		return nil, false
	}
	return l.Catalog.covering(l.Log, from, s.Last+1, func(e Extent) bool {
		return e.Segment.ID != s.ID && (l.Log.usable(e) || s.State == CopyStarted && !l.Log.Defective[e.Segment.ID] && !e.Segment.Condemned)
	})
}
