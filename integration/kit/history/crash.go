package history

import (
	"maps"
	"slices"
)

// Crash records that all nodes have stopped, and which records the surviving disks hold. The history then no longer requires a record that was sent
// before the crash and that no disk holds at its acknowledged position. Call it once, before any node restarts.
func (h *History) Crash(disks ...map[Position]string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sentBeforeCrash, h.disks = maps.Clone(h.sent), disks
}

// required reports whether an acknowledged record has to be readable at its position.
func (h *History) required(value string, at Position) bool {
	for _, disk := range h.disks {
		if disk[at] == value {
			return true
		}
	}
	return !h.sentBeforeCrash[value]
}

// surviving returns the acknowledgments that a cluster with the given records has to honor. A fork excuses those on the losing branch.
func (h *History) surviving(have map[Position]string) map[Position][]string {
	acked, forks := map[Position][]string{}, h.forks(have)
	for at, values := range h.acked {
		fork, forked := forks[at.Partition]
		acked[at] = slices.DeleteFunc(slices.Clone(values), func(value string) bool {
			return !h.required(value, at) || forked && at.Offset >= fork && h.sentBeforeCrash[value]
		})
	}
	return acked
}

// Required returns the number of acknowledged records that have to be readable.
func (h *History) Required() (records int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for at, values := range h.acked {
		for _, value := range values {
			if h.required(value, at) {
				records++
			}
		}
	}
	return records
}

// Forks returns, by partition, the first offset at which the acknowledged history has forked: a
// disk holds a record that was acknowledged there before the crash, and the cluster has another
// one that was acknowledged there after the crash. Only one branch can stay readable.
func (h *History) Forks(have map[Position]string) map[int32]int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.forks(have)
}

func (h *History) forks(have map[Position]string) map[int32]int64 {
	forks := map[int32]int64{}
	for at, values := range h.acked {
		won, lost := false, false
		for _, value := range values {
			won = won || value == have[at] && !h.sentBeforeCrash[value]
			lost = lost || value != have[at] && h.sentBeforeCrash[value] && h.required(value, at)
		}
		if first, forked := forks[at.Partition]; won && lost && (!forked || at.Offset < first) {
			forks[at.Partition] = at.Offset
		}
	}
	return forks
}
