package raft

import "testing"

// The linker does not report an error if a newer dragonboat renames a linked variable.
func TestDragonboatsEntrySlicesAreSmall(t *testing.T) {
	if !hasEntrySliceVars {
		t.Error("dragonboat no longer defines entrySliceSize or minEntrySliceSize in internal/raft/inmemory.go; update the names in memory.go, or delete " +
			"memory.go, which only reduces allocations")
	}
}
