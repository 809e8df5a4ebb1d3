package core

import (
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// Fetch describes a member's request and the log batches that were read for it.
type Fetch struct {
	Member MemberID
	// Max is the number of records requested. If Strict is set, the member gets no more than Max (ShareAcquireMode record_limit). Otherwise batches are
	// not split, so it may get more.
	Max    int64
	Strict bool
	// Size is the approximate maximum number of records in one newly acquired range.
	Size int64
	// From is the offset at which the log was read, and Log holds the batches found there, in order.
	From kafka.Offset
	Log  []LogBatch
}

// LogBatch is a record batch in the log.
type LogBatch struct {
	Range
	// Hidden is true if the batch must not be delivered, because it is a transaction marker or belongs to an aborted transaction.
	Hidden bool
}

// Delivery is a range of records acquired by a member. Count is their delivery count.
type Delivery struct {
	Range
	Count int16
}

// ReadLimit returns the offset up to which Acquire examines log batches.
func (p *Partition) ReadLimit(limit int64) kafka.Offset { return p.end + kafka.Offset(max(0, limit)) }

// Acquire acquires records for a member: first released records, then new ones (SharePartition.acquire).
func (p *Partition) Acquire(nowMs int64, rules Rules, q Fetch) []Delivery {
	if q.Max <= 0 || len(q.Log) == 0 || q.Log[len(q.Log)-1].Last < p.start {
		return nil
	}
	found := Range{q.Log[0].First, q.Log[len(q.Log)-1].Last}
	p.change(Range{q.From, found.First - 1}, archiveFree) // removed by compaction
	acquired, more := p.selectInFlight(rules, q, found)
	if more {
		acquired = append(acquired, p.selectNew(rules, q, found, taken(acquired))...)
	}
	for _, g := range acquired {
		p.change(g, func(r *run) {
			r.state, r.member, r.lockExpiryMs = Acquired, q.Member, nowMs+rules.LockMs
			r.deliveries++
		})
	}
	for _, b := range q.Log {
		if b.Hidden {
			p.hide(b.Range, acquired)
		}
	}
	out := p.deliveries(acquired)
	p.settle()
	return out
}

func archiveFree(r *run) {
	if r.free() {
		r.state = Archived
	}
}

func taken(acquired []Range) (n int64) {
	for _, g := range acquired {
		n += g.len()
	}
	return n
}

// selectInFlight selects available in-flight records for redelivery. more is true if new records may be added to the selection.
func (p *Partition) selectInFlight(rules Rules, q Fetch, found Range) (acquired []Range, more bool) {
	p.exhaust(rules, found)
	var n int64
	for i, j := 0, 0; i < len(p.runs) && n < q.Max; i = j {
		for j = i; j < len(p.runs) && p.runs[j].unit == p.runs[i].unit; j++ {
		}
		unit := p.runs[i:j]
		throttled := highestDeliveryCount(unit, found) >= rules.throttleAt()
		if throttled && n > 0 {
			return acquired, false // a throttled unit is delivered on its own
		}
		limit := int64(1) << 62
		if q.Strict {
			limit = q.Max - n
		}
		some := choose(unit, found, rules, limit)
		acquired, n = append(acquired, some...), n+taken(some)
		if throttled && len(some) > 0 {
			return acquired, false
		}
	}
	return acquired, n < q.Max
}

// exhaust archives available records that have already reached the delivery count limit, which happens if the limit was lowered.
func (p *Partition) exhaust(rules Rules, found Range) {
	for i := range p.runs {
		if r := &p.runs[i]; r.free() && r.deliveries >= rules.MaxDeliveries && r.within(found).len() > 0 {
			p.releaseNow(r, rules)
		}
	}
}

func highestDeliveryCount(unit []run, found Range) (highest int16) {
	for i := range unit {
		if unit[i].free() && unit[i].within(found).len() > 0 {
			highest = max(highest, unit[i].deliveries)
		}
	}
	return highest
}

// choose selects at most limit records of one unit. For throttled records, it selects half of the unit, then a quarter, and so on, and the last
// delivery attempt of a record contains only that record. This prevents one poison record from using up the delivery attempts of its neighbors
// (SharePartition.acquireSubsetBatchRecords).
func choose(unit []run, found Range, rules Rules, limit int64) (acquired []Range) {
	var n int64
	throttleAt := rules.throttleAt()
	for i := range unit {
		r := &unit[i]
		part := r.within(found)
		if !r.free() && !planted.Is(planted.DeliverTwice) || part.len() <= 0 {
			continue
		}
		lastTry := rules.MaxDeliveries > 2 && r.deliveries == rules.MaxDeliveries-1
		if r.deliveries >= throttleAt {
			limit = min(limit, max(1, r.unit.len()>>(r.deliveries-throttleAt+1)))
		}
		if lastTry && n == 0 {
			limit = min(limit, 1)
		}
		if n >= limit || lastTry && n > 0 {
			return acquired
		}
		part.Last = min(part.Last, part.First+kafka.Offset(limit-n)-1)
		n += part.len()
		if last := len(acquired) - 1; last >= 0 && acquired[last].Last+1 == part.First {
			acquired[last].Last = part.Last
		} else {
			acquired = append(acquired, part)
		}
	}
	return acquired
}

// selectNew adds new records to the in-flight range. n is the number of records already selected.
func (p *Partition) selectNew(rules Rules, q Fetch, found Range, n int64) []Range {
	first := max(p.end, found.First)
	want := min(q.Max-n, rules.MaxLocks-p.InFlight()) // a gap before the first record does not count toward the limit
	if want <= 0 || found.Last < first {
		return nil
	}
	if first > p.end { // the log has a gap here
		hole := Range{p.end, first - 1}
		p.runs = append(p.runs, run{Range: hole, unit: hole, state: Archived})
	}
	all := Range{first, found.Last}
	if want < all.len() {
		all.Last = first + kafka.Offset(want) - 1
		if !q.Strict {
			all.Last = min(batchEnd(q.Log, all.Last), all.Last+maxOvershoot)
		}
	}
	units := divide(q, all)
	for _, u := range units {
		p.runs = append(p.runs, run{Range: u, unit: u, state: Available})
	}
	p.end = all.Last + 1
	return units
}

// maxOvershoot limits the extra records that a member may receive to avoid splitting a batch. A batch can contain hundreds of thousands of records,
// and each may end up as a separate run of about 150 bytes.
const maxOvershoot = 1 << 16

// batchEnd returns the last offset of the batch that contains the given offset, or the offset itself if no batch contains it.
func batchEnd(log []LogBatch, at kafka.Offset) kafka.Offset {
	for _, b := range log {
		if b.First <= at && at <= b.Last {
			return b.Last
		}
	}
	return at
}

// divide splits new records at log batch boundaries into units of about q.Size records.
func divide(q Fetch, all Range) (units []Range) {
	if !q.Strict && all.len() > q.Size {
		for _, b := range q.Log {
			if b.First > all.Last {
				break
			}
			if int64(b.First-all.First) >= max(1, q.Size) {
				units = append(units, Range{all.First, b.First - 1})
				all.First = b.First
			}
		}
	}
	return append(units, all)
}

// hide archives the records that were just acquired but must not be delivered.
func (p *Partition) hide(hidden Range, acquired []Range) {
	for _, g := range acquired {
		p.change(hidden.within(g), func(r *run) { r.state, r.member, r.lockExpiryMs = Archived, "", 0 })
	}
}

// deliveries converts the acquired ranges to the list that is returned to the member.
func (p *Partition) deliveries(acquired []Range) (out []Delivery) {
	for _, g := range acquired {
		joined := false // whether this run can be merged with the previous run of the same range
		runs := p.overlapping(g)
		for i := range runs {
			r := &runs[i]
			part := r.within(g)
			if r.state != Acquired {
				joined = false
				continue
			}
			if last := len(out) - 1; joined && out[last].Count == r.deliveries {
				out[last].Last = part.Last
			} else {
				out = append(out, Delivery{part, r.deliveries})
			}
			joined = true
		}
	}
	return out
}
