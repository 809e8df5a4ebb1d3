package core

import (
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/errcode"
)

// AckType is the type of an acknowledgement. Its values match the wire protocol (AcknowledgeType).
type AckType int8

// Acknowledgement types.
const (
	// Gap marks an offset that has no record.
	Gap AckType = iota
	Accept
	Release
	Reject
	// Renew extends the acquisition lock by share.record.lock.duration.ms.
	Renew
)

// Acknowledgement acknowledges a range of offsets, with either one type for the whole range or one type per offset.
type Acknowledgement struct {
	Range
	Types []AckType
}

// Cause is the reason for sending a record to the dead-letter topic.
type Cause int8

// Dead-letter causes.
const (
	Exhausted Cause = iota // the delivery count limit was reached
	Rejected
)

// Acknowledge applies all of a member's acknowledgements, or none if it returns an error. They take effect when the write with the returned ticket
// completes. A zero ticket means that there is nothing to write (SharePartition.acknowledge).
func (p *Partition) Acknowledge(nowMs int64, rules Rules, member MemberID, acks []Acknowledgement) (Ticket, error) {
	before, waits := kafka.NoOffset, false
	for _, a := range acks {
		if a.Last < p.start {
			// The start offset has moved past these records. If an expired lock moved it and that is not stored yet, the
			// next leader would deliver them again, so the response waits for a write.
			waits = waits || p.dirty || p.writing != 0
			continue
		}
		if a.First <= before {
			return 0, errcode.New(errcode.InvalidRecordState, "offset %d is acknowledged more than once", a.First)
		}
		if err := p.check(rules, member, a); err != nil {
			return 0, err
		}
		before = a.Last
	}
	for _, a := range acks {
		for from, ackType := range a.ackRanges() {
			p.change(from, func(r *run) {
				if ackType == Renew {
					r.lockExpiryMs = nowMs + rules.LockMs
					return
				}
				p.startTransition(r, ackType, rules)
				waits = true
			})
		}
	}
	p.settle()
	if !waits {
		return 0, nil
	}
	p.dirty = true
	return p.ticket, nil
}

// ackRanges iterates over the subranges that have a single acknowledgement type.
func (a Acknowledgement) ackRanges() func(func(Range, AckType) bool) {
	return func(yield func(Range, AckType) bool) {
		if len(a.Types) == 1 {
			yield(a.Range, a.Types[0])
			return
		}
		for i := 0; i < len(a.Types); {
			j := i + 1
			for j < len(a.Types) && a.Types[j] == a.Types[i] {
				j++
			}
			if !yield(Range{a.First + kafka.Offset(i), a.First + kafka.Offset(j) - 1}, a.Types[i]) {
				return
			}
			i = j
		}
	}
}

// check returns an error if the member may not make the acknowledgement.
func (p *Partition) check(rules Rules, member MemberID, a Acknowledgement) error {
	switch {
	case a.Last < a.First, len(a.Types) != 1 && int64(len(a.Types)) != a.len():
		return errcode.New(errcode.InvalidRequest, "invalid number of acknowledgement types (%d) for offsets %d to %d", len(a.Types), a.First, a.Last)
	case len(p.runs) == 0:
		return errcode.New(errcode.InvalidRecordState, "offsets %d to %d are not acquired by any member", a.First, a.Last)
	case a.Last >= p.end:
		return errcode.New(errcode.InvalidRequest, "offset %d has not been delivered yet", a.Last)
	}
	for _, v := range a.Types {
		if v < Gap || v > Renew {
			return errcode.New(errcode.InvalidRequest, "invalid acknowledgement type %d", v)
		}
		if v == Renew && !rules.Renew {
			return errcode.New(errcode.InvalidRecordState, "renew acknowledgements are disabled for the group (share.renew.acknowledge.enable)")
		}
	}
	held := p.overlapping(a.Range)
	for i := range held {
		r := &held[i]
		switch {
		case r.state != Acquired, r.member != member && !planted.Is(planted.AnyMemberAcknowledges):
			return errcode.New(errcode.InvalidRecordState, "offset %d is not acquired by member %s", r.within(a.Range).First, member)
		case r.transitioning:
			return errcode.New(errcode.InvalidRecordState, "an acknowledgement of offset %d is already in progress", r.within(a.Range).First)
		}
	}
	return nil
}

// startTransition schedules the state change for an acknowledged run. The change takes effect with the next write.
func (p *Partition) startTransition(r *run, ackType AckType, rules Rules) {
	r.transitioning, r.write = true, p.ticket
	switch ackType {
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

// released returns the state that a record enters when its member releases it or its lock expires.
func released(r *run, rules Rules) State {
	switch {
	case r.deliveries < rules.MaxDeliveries, planted.Is(planted.IgnoreDeliveryLimit):
		return Available
	case rules.DeadLetters:
		return Archiving
	default:
		return Archived
	}
}

// Release releases the records that a member has acquired when its session ends (SharePartition.releaseAcquiredRecords). The ticket has the same
// meaning as in Acknowledge.
func (p *Partition) Release(rules Rules, member MemberID) Ticket {
	moved := false
	for i := range p.runs {
		if r := &p.runs[i]; r.state == Acquired && !r.transitioning && r.member == member {
			p.startTransition(r, Release, rules)
			moved = true
		}
	}
	if !moved {
		return 0
	}
	p.settle()
	p.dirty = true
	return p.ticket
}

// Expire releases the records whose acquisition locks have expired, without waiting for a write, and returns their number.
func (p *Partition) Expire(nowMs int64, rules Rules) (n int64) {
	for i := range p.runs {
		if r := &p.runs[i]; r.state == Acquired && !r.transitioning && r.lockExpiryMs <= nowMs && !planted.Is(planted.KeepLocks) {
			p.releaseNow(r, rules)
			n += r.len()
		}
	}
	if n > 0 {
		p.settle()
	}
	return n
}

// releaseNow releases a run immediately and schedules a write of its delivery count.
func (p *Partition) releaseNow(r *run, rules Rules) {
	r.state, r.member, r.lockExpiryMs, r.write = released(r, rules), "", 0, p.ticket
	p.dirty = true
}

// HeldSince returns the latest time at which the member acquired records that it still holds. ok is false if it holds none.
func (p *Partition) HeldSince(member MemberID, rules Rules) (atMs int64, ok bool) {
	for i := range p.runs {
		if r := &p.runs[i]; r.state == Acquired && !r.transitioning && r.member == member {
			atMs, ok = max(atMs, r.lockExpiryMs-rules.LockMs), true
		}
	}
	return atMs, ok
}

// NextExpiry returns the time at which Expire must next be called. ok is false if no records are acquired.
func (p *Partition) NextExpiry() (atMs int64, ok bool) {
	for i := range p.runs {
		if r := &p.runs[i]; r.state == Acquired && !r.transitioning && (!ok || r.lockExpiryMs < atMs) {
			atMs, ok = r.lockExpiryMs, true
		}
	}
	return atMs, ok
}
