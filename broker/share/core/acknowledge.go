package core

import (
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/errors"
)

// Verdict is what a member says of a record, by its number in requests (AcknowledgeType).
type Verdict int8

// The verdicts.
const (
	// Gap is an offset that has no record.
	Gap Verdict = iota
	Accept
	Release
	Reject
	// Renew keeps the record, for another share.record.lock.duration.ms.
	Renew
)

// Acknowledgement is a verdict for all offsets of a range, or one for each.
type Acknowledgement struct {
	Range
	Verdicts []Verdict
}

// Cause is why a record becomes a dead letter.
type Cause int8

// The causes.
const (
	Exhausted Cause = iota // delivered as often as it may be
	Rejected
)

// Acknowledge takes a member's verdicts: all of them or, with an error, none. They count once the write of the
// ticket is made; without one there is nothing to write (SharePartition.acknowledge).
func (p *Partition) Acknowledge(nowMs int64, rules Rules, member MemberID, acks []Acknowledgement) (Ticket, error) {
	before, waits := kafka.NoOffset, false
	for _, a := range acks {
		if a.Last < p.start {
			// The start offset has moved past these records. If an expired lock moved it and that is not stored yet, the
			// next leader would deliver them again, so the response waits for a write.
			waits = waits || p.owed || p.writing != 0
			continue
		}
		if a.First <= before {
			return 0, errors.New(errors.InvalidRecordState, "offset %d is acknowledged twice", a.First)
		}
		if err := p.check(rules, member, a); err != nil {
			return 0, err
		}
		before = a.Last
	}
	for _, a := range acks {
		for from, verdict := range a.verdicts() {
			p.change(from, func(r *run) {
				if verdict == Renew {
					r.lockedToMs = nowMs + rules.LockMs
					return
				}
				p.move(r, verdict, rules)
				waits = true
			})
		}
	}
	p.settle()
	if !waits {
		return 0, nil
	}
	p.owed = true
	return p.ticket, nil
}

// verdicts are the ranges that have one verdict.
func (a Acknowledgement) verdicts() func(func(Range, Verdict) bool) {
	return func(yield func(Range, Verdict) bool) {
		if len(a.Verdicts) == 1 {
			yield(a.Range, a.Verdicts[0])
			return
		}
		for i := 0; i < len(a.Verdicts); {
			j := i + 1
			for j < len(a.Verdicts) && a.Verdicts[j] == a.Verdicts[i] {
				j++
			}
			if !yield(Range{a.First + kafka.Offset(i), a.First + kafka.Offset(j) - 1}, a.Verdicts[i]) {
				return
			}
			i = j
		}
	}
}

// check reports whether a member may say that.
func (p *Partition) check(rules Rules, member MemberID, a Acknowledgement) error {
	switch {
	case a.Last < a.First, len(a.Verdicts) != 1 && int64(len(a.Verdicts)) != a.len():
		return errors.New(errors.InvalidRequest, "there are %d acknowledgements for offsets %d to %d", len(a.Verdicts), a.First, a.Last)
	case len(p.runs) == 0:
		return errors.New(errors.InvalidRecordState, "offsets %d to %d are not held by anybody", a.First, a.Last)
	case a.Last >= p.end:
		return errors.New(errors.InvalidRequest, "offset %d was not given to anybody yet", a.Last)
	}
	for _, v := range a.Verdicts {
		if v < Gap || v > Renew {
			return errors.New(errors.InvalidRequest, "there is no acknowledgement of type %d", v)
		}
		if v == Renew && !rules.Renew {
			return errors.New(errors.InvalidRecordState, "the group does not let its members renew (share.renew.acknowledge.enable)")
		}
	}
	held := p.overlapping(a.Range)
	for i := range held {
		r := &held[i]
		switch {
		case r.state != Acquired, r.member != member && !planted.Is(planted.AnybodyAcknowledges):
			return errors.New(errors.InvalidRecordState, "offset %d is not held by member %s", r.within(a.Range).First, member)
		case r.moving:
			return errors.New(errors.InvalidRecordState, "offset %d is being acknowledged already", r.within(a.Range).First)
		}
	}
	return nil
}

// move has an acquired run become what the verdict says, with the next write.
func (p *Partition) move(r *run, verdict Verdict, rules Rules) {
	r.moving, r.write = true, p.ticket
	switch verdict {
	case Accept:
		r.next = Acknowledged
	case Gap:
		r.next = Archived
	case Reject:
		r.next, r.cause = Archived, Rejected
		if rules.DeadLetters {
			r.next = Archiving
		}
	case Release:
		r.next = released(r, rules)
	}
}

// released is what a record becomes that a member no longer has.
func released(r *run, rules Rules) State {
	switch {
	case r.deliveries < rules.MaxDeliveries, planted.Is(planted.DeliverForEver):
		return Available
	case rules.DeadLetters:
		return Archiving
	default:
		return Archived
	}
}

// Release gives back what a member holds when its session ends (SharePartition.releaseAcquiredRecords).
// The ticket is as that of Acknowledge.
func (p *Partition) Release(rules Rules, member MemberID) Ticket {
	moved := false
	for i := range p.runs {
		if r := &p.runs[i]; r.state == Acquired && !r.moving && r.member == member {
			p.move(r, Release, rules)
			moved = true
		}
	}
	if !moved {
		return 0
	}
	p.settle()
	p.owed = true
	return p.ticket
}

// Expire takes back what was held for too long, at once, and returns how many records that were.
func (p *Partition) Expire(nowMs int64, rules Rules) (n int64) {
	for i := range p.runs {
		if r := &p.runs[i]; r.state == Acquired && !r.moving && r.lockedToMs <= nowMs && !planted.Is(planted.KeepLocks) {
			p.giveBack(r, rules)
			n += r.len()
		}
	}
	if n > 0 {
		p.settle()
	}
	return n
}

// giveBack has a run stand as nobody holds it. How often it was delivered has to be written.
func (p *Partition) giveBack(r *run, rules Rules) {
	r.state, r.member, r.lockedToMs, r.write = released(r, rules), "", 0, p.ticket
	p.owed = true
}

// HeldSince is when the member was last given records that it still holds, false if it holds none.
func (p *Partition) HeldSince(member MemberID, rules Rules) (atMs int64, ok bool) {
	for i := range p.runs {
		if r := &p.runs[i]; r.state == Acquired && !r.moving && r.member == member {
			atMs, ok = max(atMs, r.lockedToMs-rules.LockMs), true
		}
	}
	return atMs, ok
}

// NextExpiry is when Expire has to be called next, false if nobody holds anything.
func (p *Partition) NextExpiry() (atMs int64, ok bool) {
	for i := range p.runs {
		if r := &p.runs[i]; r.state == Acquired && !r.moving && (!ok || r.lockedToMs < atMs) {
			atMs, ok = r.lockedToMs, true
		}
	}
	return atMs, ok
}
