package core

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// Expiry is a deletion of remote segments. A broker selects it, has a controller confirm its metadata, checks it again, and only then carries it out. The
// broker may pause for any time after the confirmation, because the result was due under the config that was current at the confirmation.
type Expiry struct {
	// Start is the log start offset after retention. If it has risen, the leader must make it durable and proven before it deletes a segment.
	Start kafka.Offset
	// Expired lists the segments that the partition no longer needs, and Superseded those that others replace (see Leader.Superseded).
	Expired, Superseded []Segment
	// Condemned lists the segments whose deletion must be announced first (see Segment.Condemned). A later selection finds them in Expired.
	Condemned []Segment
	// Replacements holds the segments to verify before each superseded one is deleted.
	Replacements map[SegmentID][]Segment
}

// Select returns what is due for deletion.
func (l Leader) Select(nowMs int64) Expiry { return l.expiry(l.NextStart(nowMs), nowMs) }

// Recheck returns the part of an earlier selection that is still due. nowMs is a time that another node's clock vouches for.
func (l Leader) Recheck(selected Expiry, nowMs int64) Expiry {
	e := l.expiry(min(selected.Start, l.NextStart(nowMs)), nowMs)
	e.Expired, e.Superseded = retain(e.Expired, selected.Expired, true), retain(e.Superseded, selected.Superseded, true)
	e.Condemned = retain(e.Condemned, selected.Condemned, true)
	return e
}

// Pending reports whether an expiry changes anything.
func (e Expiry) Pending(l Log) bool {
	return e.Start > l.Start || len(e.Expired)+len(e.Superseded)+len(e.Condemned) > 0
}

// expiry applies a log start offset that retention has determined. An offset that retention has not raised gains no proof.
func (l Leader) expiry(start kafka.Offset, nowMs int64) Expiry {
	if start > l.Log.Start {
		l.Log.Start, l.Log.ProvenStart, l.Log.ProvenEpoch = start, start, l.Epoch
	}
	expired := l.Deletable(nowMs)
	e := Expiry{Start: l.Log.Start, Superseded: retain(l.Superseded(nowMs), expired, false), Replacements: map[SegmentID][]Segment{}}
	for _, s := range expired {
		retained := l.Mode == Discarding && s.State != DeleteStarted && s.Last >= l.Log.provenFor(s)
		if retained && !s.Condemned && !planted.Is(planted.DiscardUnannounced) {
			e.Condemned = append(e.Condemned, s)
		} else {
			e.Expired = append(e.Expired, s)
		}
	}
	for _, s := range e.Superseded {
		e.Replacements[s.ID], _ = l.Replacements(s)
	}
	return e
}

// retain removes the segments for which the presence in others differs from listed.
func retain(segments, others []Segment, listed bool) []Segment {
	ids := make(map[SegmentID]bool, len(others))
	for _, s := range others {
		ids[s.ID] = true
	}
	return slices.DeleteFunc(segments, func(s Segment) bool { return ids[s.ID] != listed })
}
