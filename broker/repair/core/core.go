// Package core decides which copy of a corrupt range a replica may use (docs/internals/design/0027-corruption.md). Package repair carries out its decisions.
//
//kvorum:pure
package core

import (
	"slices"

	"kvorum/broker/deletion"
	"kvorum/internal/kafka"
)

// Range is the offsets from From up to, but not including, To.
type Range struct{ From, To kafka.Offset }

// Contains reports whether r has all offsets of another range.
func (r Range) Contains(other Range) bool { return r.From <= other.From && other.To <= r.To }

// Empty reports whether r has no offsets.
func (r Range) Empty() bool { return r.From >= r.To }

// Answer is the kind of response that a source has given for an offset.
type Answer uint8

const (
	// Unknown means that the source did not respond, or has the offset but does not know it to be committed.
	Unknown Answer = iota
	// Intact means that the source's first batch from the offset on starts at Offer.Next, and that it knows of no earlier one.
	Intact
	// Lacks means that the source's copy is corrupt or deleted up to Offer.Next.
	Lacks
	// Ends means that the source's log ends at or before the offset.
	Ends
	// Uncommitted means that the source has sent batches that it does not know to be committed. It occurs only in replies, never in an Offer.
	Uncommitted
	// OtherHistory means that the source has an intact batch that does not fit the damaged log.
	OtherHistory
)

// Offer is a source's response for an offset.
type Offer struct {
	Answer Answer
	Next   kafka.Offset
	// InSync is true if the source is in the ISR.
	InSync bool
	// Lossy is true if the source is overcompacted, so that its batches and gaps may lack values that the damaged log had.
	Lossy bool
	// Compacted is true if the source's compaction explains a gap at the offset.
	Compacted bool
}

// outranks reports whether an intact offer is better than another. A lossy offer outranks a lossless one only if it has a batch in an unexplained gap.
func (o Offer) outranks(other Offer) bool {
	switch {
	case o.Lossy == other.Lossy:
		return o.Next < other.Next
	case o.Lossy:
		return o.Next < other.Next && !other.Compacted
	}
	return o.Next <= other.Next || o.Compacted
}

// Supplies reports whether the offer has the batch at an offset.
func (o Offer) Supplies(at kafka.Offset) bool { return o.Answer == Intact && o.Next <= at }

// Choice is the way to continue at an offset.
type Choice struct {
	// Source is the index of the offer to use. If it is -1, no source that has responded has a batch below Next.
	Source int
	Next   kafka.Offset
	// Until is the offset up to which the chosen offer may be used. For a lossy offer it is Next, where a better source may continue.
	Until kafka.Offset
	// Doubtful is true if the chosen offer starts with a gap that another source cannot confirm.
	Doubtful bool
	// Silent and SilentInSync are true if the answer of any source, or of an in-sync replica, is Unknown.
	Silent, SilentInSync bool
	// Unreplicated is true if the log of an in-sync replica ends before the offset, and Conflict if such a replica has other records there.
	Unreplicated, Conflict bool
}

// Choose selects the best offer for the start of a range. Unless gaps is true, a gap counts as missing records.
func Choose(offers []Offer, r Range, gaps bool) Choice {
	c, unconfirmed := Choice{Source: -1, Next: r.To, Until: r.To}, false
	for i, o := range offers {
		switch o.Answer {
		case Intact:
			if (gaps || o.Supplies(r.From)) && (c.Source < 0 || o.outranks(offers[c.Source])) {
				c.Source = i
			}
		case Unknown:
			c.Silent, c.SilentInSync = true, c.SilentInSync || o.InSync
		case Lacks:
			unconfirmed = true
		case Ends:
			c.Unreplicated = c.Unreplicated || o.InSync
		case OtherHistory:
			c.Conflict = c.Conflict || o.InSync
		}
		if (o.Answer == Intact || o.Answer == Lacks) && o.Next > r.From {
			c.Next = min(c.Next, o.Next)
		}
	}
	if c.Source < 0 {
		return c
	}
	c.Doubtful = !offers[c.Source].Supplies(r.From) && (unconfirmed || c.Silent)
	if offers[c.Source].Lossy {
		c.Until = c.Next
	}
	return c
}

// Compaction is how far a log has been compacted.
type Compaction struct {
	// Known is false for Apache Kafka.
	Known bool
	// Cleaned is an offset below which no record has an earlier record with the same key. Purged is above every tombstone and marker that was removed.
	Cleaned, Purged kafka.Offset
	// Basis describes the records on which the gaps of the log rely.
	Basis deletion.Compaction
}

// Witnesses reports whether the log still has every tombstone from an offset on, or a later record with the same key.
func (c Compaction) Witnesses(at kafka.Offset) bool { return c.Known && c.Purged <= at }

// Splice describes the batches that would replace a corrupt range, or a prefix of one.
type Splice struct {
	Range
	// CorruptBytes is the size of the range in the damaged log, or 0 if that is unknown. Bytes is the size of the batches.
	CorruptBytes, Bytes int64
	// Gaps is true if the batches do not cover every offset, and Doubtful if a gap that its source has not compacted came from a doubtful Choice.
	Gaps, Doubtful bool
	// Differs is true if the corrupt bytes hold another batch where one of the batches would be. Aligned is true if they resemble the last batch there.
	Differs, Aligned bool
	// Unconfirmed is true unless the corrupt bytes confirm the checksum of every batch. Regrown is true if compaction may have enlarged an
	// unconfirmed batch, by adding a delete horizon or by compressing it again.
	Unconfirmed, Regrown bool
	// Partial is true if the range is a prefix of the corrupt one.
	Partial bool
	// Reconciled is true if the batches are treated as another version of the range, whatever their size.
	Reconciled bool
	// EverCleaned is true if the log has ever been compacted. Own.Cleaned is only a lower bound.
	EverCleaned bool
	// Compacts is true if the topic's cleanup policy includes compaction.
	Compacts bool
	Own      Compaction
	Sources  []Compaction
}

// Compacted reports whether compaction may have changed the range in any of the logs.
func (s Splice) Compacted() bool { return s.Compacts || s.cleaned() }

func (s Splice) cleaned() bool {
	return s.Own.Cleaned > s.From || slices.ContainsFunc(s.Sources, func(c Compaction) bool { return c.Cleaned > s.From })
}

// Vacant returns the missing ranges that never had a batch. A source can vouch for a gap only if it has the batches on both sides. Otherwise the evidence is
// that all offered batches fill the corrupt bytes exactly, or that the header of the first corrupt batch shows the same gap.
func (s Splice) Vacant(missing []Range, filled, endsAlike bool, beforeHeader Range) []Range {
	switch {
	case filled && (endsAlike || !s.cleaned() && !s.EverCleaned):
		return missing
	case missing[0] == beforeHeader && s.cleaned():
		return missing[:1]
	}
	return nil
}

// MayLackRecords reports whether a gap between the batches may be a source's own loss. A replica that has copied a compacted log has gaps that it did not make.
func (s Splice) MayLackRecords() bool {
	return s.Gaps && !s.fits() && (s.Doubtful || !s.Compacted() && s.Bytes < s.CorruptBytes)
}

// fits reports whether the batches fill the corrupt bytes exactly. Compaction removes the same records on every replica in the same order, so two versions of
// a range nearly always differ in size. The exception is a delete horizon, whose longer timestamps can make up for a removed record.
func (s Splice) fits() bool {
	return s.Bytes > 0 && s.Bytes == s.CorruptBytes && !s.Differs && !s.Reconciled
}

// Identical reports whether the batches are the ones that were damaged.
func (s Splice) Identical() bool { return s.fits() && !s.Unconfirmed }

// Fitness is what the batches of a Splice need before they replace the range.
type Fitness uint8

const (
	// Unusable batches must not be used.
	Unusable Fitness = iota
	// Ready batches are the version that the log had, or the only version there is.
	Ready
	// Reconcilable batches are in another state of compaction. They need the edits of a Ledger and of Keys.
	Reconcilable
	// Risky batches need the same edits, and may still lack a tombstone for a record outside the range. Only an operator may accept that.
	Risky
)

// Fitness classifies the batches. Unless they are identical, a compacted log must be compacted again from the start of the range.
//
// Among replicas that run kvorum, the one that has purged most never finds a version Risky, because it has applied every tombstone that another has purged.
// That replica repairs itself first, and the others can be rebuilt from it.
func (s Splice) Fitness() Fitness {
	switch {
	case s.MayLackRecords():
		return Unusable
	case s.Identical(), !s.Compacted():
		return Ready
	case s.fits() && s.Unapplied().Empty() && !(s.Regrown && slices.ContainsFunc(s.Sources, s.orphans)):
		return Ready
	case s.Partial && (s.Differs || s.cleaned() && !s.Aligned): // The rest of the corrupt bytes would no longer match the rest of the range.
		return Unusable
	case slices.ContainsFunc(s.Sources, func(source Compaction) bool { return !source.Known || s.orphans(source) }):
		return Risky
	}
	return Reconcilable
}

// PurgedAfter returns an offset above every tombstone and marker that the log may lack once it has the batches.
func (s Splice) PurgedAfter() kafka.Offset {
	end := s.Own.Purged
	for _, source := range s.Sources {
		if source.Purged > s.From {
			end = max(end, min(s.To, source.Purged))
		}
	}
	return end
}

// Unapplied returns the offsets at which the log may lack a tombstone that a source has not applied to the batches yet.
func (s Splice) Unapplied() Range {
	r := Range{From: s.PurgedAfter(), To: s.PurgedAfter()}
	for _, source := range s.Sources {
		r.From = min(r.From, max(s.From, source.Cleaned))
	}
	return r
}

// Mismatches reports whether a source's state of compaction can be what keeps the batches from being used.
func (s Splice) Mismatches(source Compaction) bool {
	return !source.Known || s.orphans(source) || max(s.From, source.Cleaned) < s.PurgedAfter()
}

// orphans reports whether a source may have purged tombstones in the range that the log has not applied yet.
func (s Splice) orphans(source Compaction) bool {
	if !source.Known {
		source.Purged = s.To
	}
	return source.Purged > s.From && s.Own.Cleaned < min(s.To, source.Purged)
}

// Purged returns an offset above every tombstone and marker that the batches may lack although the range had it, or 0.
func (s Splice) Purged() (end kafka.Offset) {
	for _, source := range s.Sources {
		if source.Purged > s.From && (!s.fits() || s.Regrown) {
			end = max(end, min(s.To, source.Purged))
		}
	}
	return end
}
