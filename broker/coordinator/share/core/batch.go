package core

import (
	"cmp"
	"container/heap"
	"math"
	"slices"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/internal/kafka"
)

// Batch is a state batch: the delivery state and delivery count of the records from First to Last.
type Batch struct {
	First, Last kafka.Offset
	State       int8 // 0 available, 2 acknowledged, 3 archiving, 4 archived
	Deliveries  int16
}

// valid reports whether the offset range is valid.
func (b Batch) valid() bool { return b.First >= 0 && b.First <= b.Last && b.Last < math.MaxInt64 }

// supersedes reports whether b describes a later stage of a record than o. The delivery count only increases, and so does the state within one
// delivery attempt.
func (b Batch) supersedes(o Batch) bool {
	return cmp.Or(cmp.Compare(b.Deliveries, o.Deliveries), cmp.Compare(b.State, o.State)) > 0
}

// merge combines stored batches with new ones and drops the offsets before start. The result is sorted by offset and has no overlaps, and adjacent
// batches with the same state and delivery count are joined (PersisterStateBatchCombiner).
func merge(stored, updates []Batch, start kafka.Offset) []Batch {
	rest := make([]Batch, 0, len(stored)+len(updates))
	for _, list := range [][]Batch{stored, updates} {
		for _, b := range list {
			if b.First = max(b.First, start); b.valid() {
				rest = append(rest, b)
			}
		}
	}
	slices.SortStableFunc(rest, func(a, b Batch) int { return cmp.Compare(a.First, b.First) })
	var merged []Batch
	open := kind.Queue[Batch]{Before: Batch.supersedes} // the batches that cover an offset, with the latest stage on top
	at := kafka.Offset(0)
	for len(rest) > 0 || open.Len() > 0 {
		if open.Len() == 0 {
			at = rest[0].First
		}
		for len(rest) > 0 && rest[0].First <= at {
			heap.Push(&open, rest[0])
			rest = rest[1:]
		}
		top := open.Items[0]
		if top.Last < at {
			heap.Pop(&open)
			continue
		}
		last := top.Last
		for _, b := range rest {
			if b.First > last {
				break
			}
			if b.supersedes(top) {
				last = b.First - 1
			}
		}
		merged = join(merged, Batch{at, last, top.State, top.Deliveries})
		at = last + 1
	}
	return merged
}

// join appends a batch that follows all batches in list, merging it with the last one if possible.
func join(list []Batch, b Batch) []Batch {
	if n := len(list); n > 0 {
		if before := &list[n-1]; before.Last+1 == b.First && before.State == b.State && before.Deliveries == b.Deliveries {
			before.Last = b.Last
			return list
		}
	}
	return append(list, b)
}
