package core

import (
	"fmt"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/mirror"
)

// search is the progress of a comparison of the local log with the source.
//
// Two histories of a partition share a prefix and nothing after it. One batch that matches therefore vouches for all earlier batches. The search moves
// backward in doubling steps until a pass finds such a batch, and that pass continues forward to the limit or to the first difference. Normally the first
// pass reads only the last batch.
type search struct {
	// floor is the first offset that both sides may have.
	floor kafka.Offset
	// limit is the offset up to which the logs can match. It is below the log end offset if the source's log is known to be shorter or to diverge.
	limit kafka.Offset
	// from is where the current pass began, and next is where it continues.
	from, next kafka.Offset
	// matched is the end of the last batch that matched in this pass, or kafka.NoOffset.
	matched kafka.Offset
}

// beginSearch starts to verify the log up to limit.
func (p *Partition) beginSearch(l Log, limit kafka.Offset) {
	p.step = verifying
	p.search = search{floor: max(l.LocalStart(), p.sourceStart), limit: limit, from: limit - 1, next: limit - 1, matched: kafka.NoOffset}
	if planted.Is(planted.TrustSourceHistory) && limit == p.end {
		p.step = following
	} else if p.search.floor >= limit {
		p.conclude(false)
	}
}

// verify compares the batches of a response with the log.
func (p *Partition) verify(l Log, r Response) error {
	s := &p.search
	s.floor = max(s.floor, p.sourceStart)
	if len(r.Records) == 0 && r.HighWatermark <= s.next {
		p.step = locating // Either the source's log is shorter, or its new leader does not know the high watermark yet.
		return nil
	}
	if len(r.Records) == 0 && r.Exhaustive { // The source has no batch up to its high watermark.
		if s.next = r.HighWatermark; s.next >= s.limit {
			p.endPass(false)
		}
		return nil
	}
	for records := r.Records; ; {
		fetched, rest, err := nextBatch(records)
		if err != nil {
			p.RejectBatch(err)
		}
		if err != nil || fetched == nil {
			return nil
		}
		records = rest
		result := incomparable
		if fetched.BaseOffset() < s.limit && fetched.EndOffset() > l.LocalStart() {
			local, err := l.Batch(max(fetched.BaseOffset(), l.LocalStart()))
			if err != nil {
				return err
			}
			result = compare(local, fetched)
		}
		if result == same {
			s.matched = fetched.EndOffset()
		}
		if s.next = max(s.next, fetched.EndOffset()); result == different || s.next >= s.limit {
			p.endPass(result == different)
			return nil
		}
	}
}

// endPass concludes the search, or starts a pass further back if this pass has found no matching batch.
func (p *Partition) endPass(differs bool) {
	s := &p.search
	if s.matched != kafka.NoOffset || s.from <= s.floor {
		p.conclude(differs)
		return
	}
	s.from -= min(s.limit-s.from, s.from-s.floor)
	s.next = s.from
}

// conclude ends the search. differs is true if a batch was different.
func (p *Partition) conclude(differs bool) {
	s := &p.search
	if !differs && s.limit == p.end {
		p.step = following
		return
	}
	at := s.matched
	if at == kafka.NoOffset {
		at = min(s.floor, s.limit)
	}
	p.diverge(at, !differs)
}

func (p *Partition) diverge(at kafka.Offset, ofReplica bool) {
	p.step = stopped
	p.stop = Stop{
		State: mirror.StateDiverged, DivergedAt: at, ofReplica: ofReplica,
		Reason: fmt.Sprintf("the source does not have the records at offsets %d to %d of this log", at, p.end-1),
	}
}
