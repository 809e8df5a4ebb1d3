package unstable

import (
	"sync"
	_ "unsafe" // go:linkname
)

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

var shrinkOnce sync.Once

// ShrinkEntrySlices applies the smaller sizes to the whole process. It must be called before dragonboat starts. Check must have succeeded.
func ShrinkEntrySlices() { shrinkOnce.Do(func() { shrink(&entrySliceSize, &minEntrySliceSize) }) }

// shrink sets both variables or neither. If dragonboat renames one, it is 0 here, and setting only the other could make dragonboat panic.
func shrink(size, free *uint64) {
	if *size > 0 && *free > 0 {
		*free, *size = entriesFree, entriesAhead
	}
}
