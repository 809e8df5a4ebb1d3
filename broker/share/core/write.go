package core

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// needsWrite reports whether there is anything to write. Offsets that are never delivered, such as a marker at the end of the log or deleted records,
// are never acknowledged. Once nothing else is in flight, the start offset must be written, or those offsets would count as lag forever.
func (p *Partition) needsWrite() bool { return p.dirty || len(p.runs) == 0 && p.storedDone < p.start }

// Begin schedules a write of the start offset for a new group. Otherwise the next leader would choose the start offset again and, if the group starts
// at the latest offset, skip the records produced in between.
func (p *Partition) Begin() { p.dirty = true }

// Write returns the next update for the share coordinator. It returns false if there is nothing to write or a write is in flight. Each returned write
// must be followed by a call to Written.
func (p *Partition) Write() (Stored, Ticket, bool) {
	if !p.needsWrite() || p.writing != 0 {
		return Stored{}, 0, false
	}
	p.dirty, p.writing = false, p.ticket
	p.ticket++
	s := Stored{Start: p.start}
	for i := range p.runs {
		r := &p.runs[i]
		if r.pendingState().done() {
			s.Done += int32(r.len())
		}
		if r.write == p.writing {
			s.add(r.stored())
		}
	}
	p.pendingDone = s.Start + kafka.Offset(s.Done)
	return s, p.writing, true
}

// stored returns the state that the run should have if this leader stopped now.
func (r *run) stored() Batch {
	b := Batch{Range: r.Range, State: r.pendingState(), Deliveries: r.deliveries}
	if b.State == Acquired { // acquired again since the change
		b.State, b.Deliveries = Available, r.deliveries-1
	}
	return b
}

// add appends a batch, merging it with the last batch if possible.
func (s *Stored) add(b Batch) {
	if n := len(s.Batches); n > 0 {
		last := &s.Batches[n-1]
		if last.Last+1 == b.First && last.State == b.State && last.Deliveries == b.Deliveries {
			last.Last = b.Last
			return
		}
	}
	s.Batches = append(s.Batches, b)
}

// Written reports the result of the in-flight write. If the write failed, members still hold the records that they acknowledged, and another write is
// scheduled. The caller should back off before that write.
func (p *Partition) Written(ok bool) {
	for i := range p.runs {
		r := &p.runs[i]
		switch {
		case r.write != p.writing:
		case ok || r.transitioning && planted.Is(planted.IgnoreFailedWrites):
			if r.transitioning {
				r.state, r.member, r.lockExpiryMs = r.next, "", 0
			}
			r.transitioning, r.next, r.write = false, 0, 0
		default: // the coordinator may have stored the failed write, so the next write must restate this run
			if r.transitioning {
				r.transitioning, r.next, r.cause = false, 0, 0
			}
			r.write = p.ticket
		}
	}
	if p.writing = 0; ok {
		p.storedDone = p.pendingDone
	} else {
		p.dirty = true
	}
	p.settle()
}

// DeadLetter is a range of records to write to the dead-letter topic.
type DeadLetter struct {
	Range
	Deliveries int16
	Cause      Cause
}

// DeadLetters returns up to limit ranges to write to the dead-letter topic. Each must be followed by a call to Partition.DeadLetterDone.
func (p *Partition) DeadLetters(limit int) (out []DeadLetter) {
	for i := 0; i < len(p.runs) && len(out) < limit; i++ {
		if r := &p.runs[i]; r.state == Archiving && !r.transitioning && r.write == 0 && !r.sent {
			r.sent = true
			out = append(out, DeadLetter{r.Range, r.deliveries, r.cause})
		}
	}
	return out
}

// DeadLetterDone reports that a dead letter was written or that the write was abandoned.
func (p *Partition) DeadLetterDone(d DeadLetter) {
	p.change(d.Range, func(r *run) {
		if r.state == Archiving && r.sent {
			r.state, r.sent, r.write = Archived, false, p.ticket
			p.dirty = true
		}
	})
	p.settle()
}

// Settled reports whether no records are acquired and nothing remains to be written to the share coordinator or the dead-letter topic.
func (p *Partition) Settled() bool {
	return !p.needsWrite() && p.writing == 0 && !slices.ContainsFunc(p.runs, func(r run) bool { return r.state == Acquired || r.state == Archiving })
}
