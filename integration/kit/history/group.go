package history

import (
	"fmt"
	"maps"
	"slices"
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
	partitions := maps.Clone(h.committed)
	maps.Copy(partitions, committed)
	for partition := range partitions {
		if err := CheckCommit(max(committed[partition], 0), h.committed[partition], ends[partition]); err != nil {
			out = append(out, fmt.Sprintf("%s: partition %d: %v", LostCommit, partition, err))
		}
	}
	slices.Sort(out)
	return out
}
