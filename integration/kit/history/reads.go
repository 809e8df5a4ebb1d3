package history

import (
	"fmt"
	"time"
)

// Stored checks a record below the high watermark that may belong to an aborted transaction. The reader is named in violations.
func (p *Partition) Stored(reader string, r Record) {
	p.model.mu.Lock()
	defer p.model.mu.Unlock()
	p.stored(reader, r)
}

func (p *Partition) stored(reader string, r Record) *write {
	w := p.byID[r.ID]
	if w == nil || w.content != contentOf(r) {
		p.model.fail(Altered, "%s: %s has a record at offset %d that no producer sent there: ID %d, key %.40q", p, reader, r.Offset, r.ID, r.Key)
		return nil
	}
	p.place(reader, w, r.Offset)
	w.maybeUnmirrored = false
	return w
}

// Consumed checks a record that was read with read_committed.
func (p *Partition) Consumed(reader string, r Record) {
	p.model.mu.Lock()
	defer p.model.mu.Unlock()
	p.consumed(reader, r)
}

func (p *Partition) consumed(reader string, r Record) *write {
	w := p.stored(reader, r)
	switch {
	case w == nil:
	case w.outcome() == open || w.outcome() == aborted:
		p.model.fail(DirtyRead, "%s: %s has %v, whose transaction is not committed. %s", p, reader, w, w.transaction.omitted)
	case w.outcome() == undecided:
		w.transaction.outcome = committed
	}
	return w
}

// Skipped checks that a read_committed consumer was right to receive nothing from one offset up to another, which is exclusive.
func (p *Partition) Skipped(reader string, from, to Offset, now time.Time) {
	p.model.mu.Lock()
	defer p.model.mu.Unlock()
	p.topic.expire(now)
	for at := from; at < to; at++ {
		if w := p.byOffset[at]; w != nil && !p.expired(w) && !p.compactable(w, now) {
			p.omitted(reader, w)
		}
	}
}

// omitted judges a missing record that cannot have been deleted. Only the abort of its transaction explains that.
func (p *Partition) omitted(reader string, w *write) {
	evidence := fmt.Sprintf("%s: %s lacks %v", p, reader, w)
	switch w.outcome() {
	case committed:
		p.model.fail(Lost, "%s", evidence)
	case open, undecided:
		w.transaction.outcome, w.transaction.omitted = aborted, evidence
	case aborted:
	}
}

// StartError describes a wrong log start offset.
type StartError struct {
	Check Check
	text  string
}

func (e *StartError) Error() string { return e.text }

// CheckStart returns a *StartError if a replica starts too early or too late. It reports no violation, because a replica may need time to correct that.
func (p *Partition) CheckStart(start Offset, now time.Time) error {
	p.model.mu.Lock()
	defer p.model.mu.Unlock()
	if start < p.deleted {
		return &StartError{Revived, fmt.Sprintf("the log starts at offset %d, although the records before %d were deleted", start, p.deleted)}
	}
	if w := p.firstRequired(0, start, now); w != nil {
		return &StartError{Lost, fmt.Sprintf("the log starts at offset %d, but nothing allows the deletion of %v", start, w)}
	}
	return nil
}

// CheckGap returns an error if a replica must have a committed record from one offset up to another, which is exclusive. It reports no violation, because a
// replica may need time to repair a gap.
func (p *Partition) CheckGap(from, to Offset, now time.Time) error {
	p.model.mu.Lock()
	defer p.model.mu.Unlock()
	if w := p.firstRequired(from, to, now); w != nil {
		return fmt.Errorf("%s lacks %v", p, w)
	}
	return nil
}

// firstRequired returns the first committed record in a range that nothing allows the cluster to remove, or nil.
func (p *Partition) firstRequired(from, to Offset, now time.Time) *write {
	p.topic.expire(now)
	for at := max(from, p.deletable); at < min(to, p.end); at++ {
		if w := p.byOffset[at]; w != nil && w.outcome() == committed && !p.expired(w) && !p.compactable(w, now) {
			return w
		}
	}
	return nil
}

// Scan is all that one replica serves with read_committed from its log start offset up to End.
type Scan struct {
	Reader     string
	Start, End Offset
	Records    []Record
	// Took is the duration of the scan. Like any consumer, one that outlasts delete.retention.ms can read a value and miss its tombstone.
	Took time.Duration
}

// Audit checks that a scan is complete and in order, and that it has no key whose tombstone is gone.
func (p *Partition) Audit(s Scan, now time.Time) {
	p.model.mu.Lock()
	defer p.model.mu.Unlock()
	present, byKey, byProducer := map[Offset]bool{}, map[string]*write{}, map[*Producer]*write{}
	for _, r := range s.Records {
		w := p.consumed(s.Reader, r)
		if w == nil {
			continue
		}
		if earlier := byProducer[w.producer]; earlier != nil && earlier.id > w.id {
			p.model.fail(Reordered, "%s: %s has %v after %v", p, s.Reader, w, earlier)
		}
		present[r.Offset], byKey[w.key], byProducer[w.producer] = true, w, w
	}
	if n := len(s.Records); n > 0 && p.topic.tombstones > 0 {
		p.markUnseen(s.Records[n-1].Timestamp.Add(-longestDelay), now)
	}
	for at := max(s.Start, p.gapEnd); at < s.End; at++ {
		w := p.byOffset[at]
		if w == nil || present[at] || w.maybeUnmirrored {
			continue
		}
		if !p.compactable(w, now) {
			p.omitted(s.Reader, w)
		} else if last := byKey[w.key]; last != nil && !last.tombstone && w.outcome() == committed && !p.superseded(w) && s.Took < p.topic.tombstones {
			p.model.fail(Revived, "%s: %s has %v, but not the later %v", p, s.Reader, last, w)
		}
	}
}

// longestDelay is the time by which a record can be overtaken on its way to a healthy cluster.
const longestDelay = time.Minute

// markUnseen keeps a lost request from explaining the absence of its key forever. A tombstone can still do so, because it vanishes along with the key.
func (p *Partition) markUnseen(sentBefore, now time.Time) {
	p.topic.expire(now)
	for _, w := range p.byID {
		if w.offset == unknownOffset && !w.tombstone && w.sent().Before(sentBefore) && w.sent().After(p.topic.expired) {
			w.unseen = true
		}
	}
}
