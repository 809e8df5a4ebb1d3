package raft

import _ "unsafe" // go:linkname

// Dragonboat allocates a new in-memory entry slice whenever all entries in the old one have been applied. With sequential decisions, that is one
// slice of 512 entries (41 kB) per decision, which accounts for most garbage collection work. These smaller sizes avoid that, and the slice still
// grows when needed. Dragonboat's only supported way to set them is a file in the working directory.
const (
	entriesAhead = 16
	entriesFree  = 2 // the slice is reallocated when fewer slots are free
)

//go:linkname entrySliceSize github.com/lni/dragonboat/v4/internal/raft.entrySliceSize
var entrySliceSize uint64

//go:linkname minEntrySliceSize github.com/lni/dragonboat/v4/internal/raft.minEntrySliceSize
var minEntrySliceSize uint64

// hasEntrySliceVars reports whether dragonboat defines the linked variables, in which case it has already initialized them. If a newer dragonboat
// renames one, it is 0 here and dragonboat's defaults stay in effect.
var hasEntrySliceVars = entrySliceSize > 0 && minEntrySliceSize > 0

func init() {
	if hasEntrySliceVars {
		entrySliceSize, minEntrySliceSize = entriesAhead, entriesFree
	}
}
