package history

import (
	"slices"
	"time"
)

// RecoveryPoint is what a failover reports for a partition.
type RecoveryPoint struct {
	// End follows the last mirrored record. The transactions with a record from Stable on may have been aborted.
	End, Stable Offset
	// Suspect is true if the mirror may have missed tombstones.
	Suspect bool
}

// FailOver forgets the records that a mirror has not copied. No client may be running.
func (p *Partition) FailOver(to RecoveryPoint) {
	p.model.mu.Lock()
	defer p.model.mu.Unlock()
	// An interrupted transaction is atomic only within each partition.
	interrupted := map[*Transaction]*Transaction{}
	for _, w := range p.byID {
		// The source may have compacted a record before it was mirrored, in favor of a record that is now lost.
		w.maybeUnmirrored = w.maybeUnmirrored || p.topic.tombstones > 0 && (to.Suspect && w.tombstone || p.superseded(w))
		if w.transaction != nil && (w.offset == unknownOffset || w.offset >= to.Stable) && (w.outcome() == committed || w.outcome() == undecided) {
			interrupted[w.transaction] = &Transaction{model: p.model, outcome: undecided}
		}
	}
	for _, w := range p.byID {
		if part := interrupted[w.transaction]; part != nil {
			w.transaction = part
		}
		if w.offset >= to.End {
			// The record stays in byID with its offset, so that it is a violation to read it anywhere.
			delete(p.byOffset, w.offset)
			p.byKey[w.key] = slices.DeleteFunc(p.byKey[w.key], func(other *write) bool { return other == w })
		}
	}
	p.end, p.deletable, p.gapEnd = min(p.end, to.End), min(p.deletable, to.End), min(p.gapEnd, to.End)
}

// AcceptedGap allows a log to lack the records that have expired by now, even if it has earlier records.
func (p *Partition) AcceptedGap(now time.Time) {
	p.model.mu.Lock()
	defer p.model.mu.Unlock()
	p.topic.expire(now)
	for at, w := range p.byOffset {
		if p.expired(w) {
			p.gapEnd = max(p.gapEnd, at+1)
		}
	}
}
