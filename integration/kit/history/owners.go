package history

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"
)

// Owners is the history of partition ownership in a group, as reported by its members. It is safe for concurrent use. All members must use the same
// clock.
type Owners struct {
	mu     sync.Mutex
	terms  map[int32][]*term
	losses int
}

// term is one period in which a member owns a partition.
type term struct {
	member   string
	from, to int64 // Unix microseconds; to is math.MaxInt64 until the term ends
	lost     bool  // the member learned that it had already been removed from the group
}

// NewOwners returns an empty history.
func NewOwners() *Owners { return &Owners{terms: map[int32][]*term{}} }

// Assigned records that a partition was assigned to a member.
func (o *Owners) Assigned(member string, at time.Time, partition int32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.terms[partition] = append(o.terms[partition], &term{member: member, from: at.UnixMicro(), to: math.MaxInt64})
}

// Released records that a member revoked or lost a partition. The group may already have assigned a lost partition to another member.
func (o *Owners) Released(member string, at time.Time, partition int32, lost bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.end(o.terms[partition], member, at, lost)
}

// ReleasedAll is like Released for every partition that a member owns.
func (o *Owners) ReleasedAll(member string, at time.Time, lost bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, terms := range o.terms {
		o.end(terms, member, at, lost)
	}
}

func (o *Owners) end(terms []*term, member string, at time.Time, lost bool) {
	for _, t := range terms {
		if t.member == member && t.to == math.MaxInt64 {
			t.to, t.lost = at.UnixMicro(), lost
			if lost {
				o.losses++
			}
		}
	}
}

// Counts returns the number of partition assignments and the number of lost partitions.
func (o *Owners) Counts() (assigned, lost int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, terms := range o.terms {
		assigned += len(terms)
	}
	return assigned, o.losses
}

// Check returns a violation for each time a partition was assigned to a member while another member owned it.
func (o *Owners) Check() (violations []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, partition := range slices.Sorted(maps.Keys(o.terms)) {
		terms := slices.SortedStableFunc(slices.Values(o.terms[partition]), func(a, b *term) int { return cmp.Compare(a.from, b.from) })
		for i, t := range terms {
			for _, next := range terms[i+1:] {
				if next.from < t.to && !t.lost && next.member != t.member {
					violations = append(violations, fmt.Sprintf("two-owners: partition %d was assigned to %s at %s while %s owned it from %s to %s",
						partition, next.member, clock(next.from), t.member, clock(t.from), clock(t.to)))
				}
			}
		}
	}
	return violations
}

func clock(µs int64) string {
	if µs == math.MaxInt64 {
		return "the end"
	}
	return time.UnixMicro(µs).UTC().Format("15:04:05.000000")
}
