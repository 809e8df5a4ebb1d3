package history

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Group is the history of one consumer group: the records that each member polled while it owned a partition, and the acknowledged offset commits. It
// is safe for concurrent use.
type Group struct {
	mu         sync.Mutex
	last       map[ownership]int64 // last polled offset
	committed  map[int32]int64     // the highest acknowledged commit of each partition
	violations []string
	polled     int
}

// ownership identifies one period in which a member owns a partition.
type ownership struct {
	member     string
	generation int // counts the member's own assignments
	partition  int32
}

// NewGroup returns an empty history.
func NewGroup() *Group {
	return &Group{last: map[ownership]int64{}, committed: map[int32]int64{}}
}

// Polled records that a member received a record. generation must change whenever the member's assignment does. Offsets within one ownership must be
// consecutive, because the topic has no compaction and no transactions.
func (h *Group) Polled(member string, generation int, at Position) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.polled++
	c := ownership{member, generation, at.Partition}
	last, seen := h.last[c]
	switch {
	case seen && at.Offset <= last:
		h.violations = append(h.violations,
			fmt.Sprintf("nonmonotonic-poll: %s polled offset %d of partition %d after %d", member, at.Offset, at.Partition, last))
	case seen && at.Offset > last+1:
		h.violations = append(h.violations,
			fmt.Sprintf("poll-skip: %s polled offset %d of partition %d right after %d", member, at.Offset, at.Partition, last))
	}
	h.last[c] = at.Offset
}

// Committed records an acknowledged offset commit. next is the next offset to read.
func (h *Group) Committed(partition int32, next int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.committed[partition] = max(h.committed[partition], next)
}

// Counts returns the number of polled records and the sum of the highest acknowledged commits.
func (h *Group) Counts() (polled int, committed int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, next := range h.committed {
		committed += next
	}
	return h.polled, committed
}

// Check compares the history with the group's final committed offsets and the partitions' end offsets, and returns the violations.
func (h *Group) Check(committed, ends map[int32]int64) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := slices.Clone(h.violations)
	for partition, next := range h.committed {
		if got := committed[partition]; got < next {
			out = append(out, fmt.Sprintf("lost-commit: commit of offset %d for partition %d was acknowledged, but the committed offset is %d", next, partition, got))
		}
	}
	for partition, next := range committed {
		if next > ends[partition] {
			out = append(out, fmt.Sprintf("commit-beyond-end: committed offset %d of partition %d exceeds the end offset %d", next, partition,
				ends[partition]))
		}
	}
	slices.Sort(out)
	return out
}

// checkOrder returns a violation for each record that is out of order for its sender and partition. Values have the form sender-number.
func checkOrder(have map[Position]string) []string {
	places := make([]Position, 0, len(have))
	for at := range have {
		places = append(places, at)
	}
	slices.SortFunc(places, func(a, b Position) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
	})
	type stream struct {
		sender    string
		partition int32
	}
	var out []string
	last := map[stream]int{}
	for _, at := range places {
		cut := strings.LastIndexByte(have[at], '-')
		number, err := strconv.Atoi(have[at][cut+1:])
		if cut < 0 || err != nil {
			continue // an unsent value, which is reported separately
		}
		s := stream{have[at][:cut], at.Partition}
		if before, seen := last[s]; seen && number < before {
			out = append(out, fmt.Sprintf("nonmonotonic-send: %s is at %v, after %s-%d", have[at], at, s.sender, before))
		}
		last[s] = number
	}
	return out
}
