package core

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// State is the delivery state of a record. Its values are those that share coordinators store.
type State int8

// Record states. All except Acquired are persisted.
const (
	Available State = iota
	Acquired
	Acknowledged
	// Archiving means that the record has yet to be written to the dead-letter topic (KIP-1191).
	Archiving
	Archived
)

// done reports whether the state is terminal: the record will not be delivered again and needs no further action.
func (s State) done() bool { return s == Acknowledged || s == Archived }

// MemberID identifies a member of a share group.
type MemberID string

// Ticket identifies a write. Zero means no write.
type Ticket uint64

// Range is an inclusive range of offsets.
type Range struct{ First, Last kafka.Offset }

func (r Range) len() int64 { return int64(r.Last - r.First + 1) }

// within returns the intersection of two ranges. Its length is not positive if they are disjoint.
func (r Range) within(o Range) Range { return Range{max(r.First, o.First), min(r.Last, o.Last)} }

// Rules holds the group's configs.
type Rules struct {
	// MaxLocks limits the number of in-flight records (share.partition.max.record.locks).
	MaxLocks int64
	// MaxDeliveries limits the delivery attempts of a record (share.delivery.count.limit).
	MaxDeliveries int16
	// LockMs is the duration of an acquisition lock (share.record.lock.duration.ms).
	LockMs int64
	// Renew allows members to extend acquisition locks (share.renew.acknowledge.enable).
	Renew bool
	// DeadLetters is true if the group has a dead-letter topic (errors.deadletterqueue.topic.name).
	DeadLetters bool
}

// throttleAt returns the delivery count at which a record is suspected of being a poison record. From then on, it is delivered with progressively
// fewer other records (SharePartition.throttleRecordsDeliveryLimit).
func (r Rules) throttleAt() int16 { return max(2, (r.MaxDeliveries+1)/2) }

// run is a range of adjacent in-flight records that have the same state.
type run struct {
	Range
	// unit is the range in which the records were first acquired. Throttling delivers fractions of the unit.
	unit         Range
	state        State
	deliveries   int16
	member       MemberID // set in state Acquired
	lockExpiryMs int64    // set in state Acquired

	// transitioning is true if the acquired records enter state next when the pending write completes. write is nonzero in that case.
	transitioning bool
	next          State
	write         Ticket // the write that contains the latest change; zero once it has completed
	cause         Cause
	sent          bool // in state Archiving, whether the dead-letter write has started
}

// mergeable reports whether two runs differ only in their offsets.
func (r *run) mergeable(o *run) bool {
	a, b := *r, *o
	a.Range, b.Range = Range{}, Range{}
	return a == b
}

// free reports whether the records can be acquired.
func (r *run) free() bool { return r.state == Available && !r.transitioning }

// pendingState returns the state that the run will have after the pending write.
func (r *run) pendingState() State {
	if r.transitioning {
		return r.next
	}
	return r.state
}

// Partition is a share-partition. It is not safe for concurrent use.
type Partition struct {
	// runs covers the in-flight records from start to end, without gaps.
	runs  []run
	start kafka.Offset // all earlier records are in a terminal state
	end   kafka.Offset // exclusive

	ticket  Ticket // the next write
	writing Ticket // the in-flight write
	dirty   bool   // whether there are unwritten changes
	// storedDone is the stored start offset plus the stored delivery complete count, from which the coordinator computes the group's lag. pendingDone is
	// the same value for the in-flight write.
	storedDone, pendingDone kafka.Offset
}

// Stored is the state of a share-partition as persisted by the share coordinator.
type Stored struct {
	Start kafka.Offset
	// Done is the number of records at or after Start that are in a terminal state (DeliveryCompleteCount). Coordinators use it to compute the group's
	// lag.
	Done    int32
	Batches []Batch
}

// Batch is a range of records with the same stored state and delivery count.
type Batch struct {
	Range
	State      State
	Deliveries int16
}

// Load rebuilds a partition from its stored state. Records that were acquired when the previous leader stopped were not stored. They appear as gaps
// between the batches and become available.
func Load(s Stored, rules Rules) (*Partition, error) {
	p := &Partition{start: s.Start, end: s.Start, ticket: 1, storedDone: s.Start + kafka.Offset(max(0, s.Done))}
	if s.Start < 0 {
		return nil, errcode.New(errcode.UnknownServerError, "invalid stored share-partition state: start offset is %d", s.Start)
	}
	batches := slices.Clone(s.Batches)
	slices.SortStableFunc(batches, func(a, b Batch) int { return int(min(1, max(-1, a.First-b.First))) })
	for _, b := range batches {
		if b.First < 0 || b.Last < b.First || b.State < Available || b.State > Archived || b.Deliveries < 0 {
			return nil, errcode.New(errcode.UnknownServerError, "invalid stored share-partition state: batch of offsets %d to %d has state %d and delivery count %d",
				b.First, b.Last, b.State, b.Deliveries)
		}
		if b.First = max(b.First, p.end); b.Last < b.First {
			continue // before the start offset, or a duplicate
		}
		if b.First > p.end {
			gap := Range{p.end, b.First - 1}
			p.runs = append(p.runs, run{Range: gap, unit: gap, state: Available})
		}
		r := run{Range: b.Range, unit: b.Range, state: b.State, deliveries: b.Deliveries}
		if r.state == Acquired {
			r.state = Available
		}
		if r.state == Archiving && r.deliveries < rules.MaxDeliveries {
			r.cause = Rejected
		}
		p.runs, p.end = append(p.runs, r), b.Last+1
	}
	p.settle()
	return p, nil
}

// Start returns the first offset that is not in a terminal state.
func (p *Partition) Start() kafka.Offset { return p.start }

// InFlight returns the number of records between the start offset and the end offset.
func (p *Partition) InFlight() int64 { return int64(p.end - p.start) }

// Units returns the number of in-flight batches.
func (p *Partition) Units() int {
	n := 0
	for i := range p.runs {
		if i == 0 || p.runs[i].unit != p.runs[i-1].unit {
			n++
		}
	}
	return n
}

// Next returns the offset at which to read the log for the next Acquire, which is the first available record.
func (p *Partition) Next() kafka.Offset {
	for i := range p.runs {
		if p.runs[i].free() {
			return p.runs[i].First
		}
	}
	return p.end
}

// Open reports whether a member could acquire records, provided that the log has any.
func (p *Partition) Open(rules Rules) bool { return p.InFlight() < rules.MaxLocks || p.Next() < p.end }

// split ensures that a run starts at the given in-flight offset and returns the index of that run. For the end offset, it returns len(p.runs).
func (p *Partition) split(at kafka.Offset) int {
	i, found := slices.BinarySearchFunc(p.runs, at, func(r run, at kafka.Offset) int { return int(min(1, max(-1, r.First-at))) })
	if found || i == 0 || p.runs[i-1].Last < at {
		return i
	}
	rest := p.runs[i-1]
	rest.First = at
	p.runs[i-1].Last = at - 1
	p.runs = slices.Insert(p.runs, i, rest)
	return i
}

// overlapping returns the runs that overlap a range. It uses binary search because there can be tens of thousands of runs and as many ranges in one
// request, so a linear scan per range would be too slow.
func (p *Partition) overlapping(r Range) []run {
	from, _ := slices.BinarySearchFunc(p.runs, r.First, func(r run, at kafka.Offset) int { return int(min(1, max(-1, r.Last-at))) })
	to := from
	for to < len(p.runs) && p.runs[to].First <= r.Last {
		to++
	}
	return p.runs[from:to]
}

// change calls do for each run in the in-flight part of a range, splitting runs at the range's boundaries.
func (p *Partition) change(r Range, do func(*run)) {
	if r = r.within(Range{p.start, p.end - 1}); r.len() <= 0 {
		return
	}
	from := p.split(r.First)
	to := p.split(r.Last + 1)
	for i := from; i < to; i++ {
		do(&p.runs[i])
	}
}

// settle advances the start offset past terminal records and merges adjacent runs that have the same state.
func (p *Partition) settle() {
	n := 0
	for n < len(p.runs) && p.runs[n].state.done() && !p.runs[n].transitioning {
		n++
	}
	p.runs = slices.Delete(p.runs, 0, n)
	p.start = p.end
	if len(p.runs) == 0 {
		return
	}
	p.start = p.runs[0].First
	last := 0
	for i := 1; i < len(p.runs); i++ {
		if p.runs[last].mergeable(&p.runs[i]) {
			p.runs[last].Last = p.runs[i].Last
			continue
		}
		last++
		p.runs[last] = p.runs[i]
	}
	clear(p.runs[last+1:])
	p.runs = p.runs[:last+1]
}

// MoveLogStart drops the records below the log start offset. Later acknowledgements of those records succeed and have no effect.
func (p *Partition) MoveLogStart(to kafka.Offset) {
	if to <= p.start {
		return
	}
	if to >= p.end {
		p.runs, p.start, p.end = nil, to, to
		return
	}
	p.runs = slices.Delete(p.runs, 0, p.split(to))
	p.settle()
}
