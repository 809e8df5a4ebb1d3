package unstable

import "testing"

var sizeAfterImport uint64

func TestMain(m *testing.M) {
	sizeAfterImport = entrySliceSize
	m.Run()
}

func TestImportKeepsDragonboatDefaults(t *testing.T) {
	if sizeAfterImport == entriesAhead {
		t.Error("importing the package changed dragonboat's entry slice size")
	}
}

func TestRenamedVariableKeepsDefaults(t *testing.T) {
	for _, want := range [][2]uint64{{512, 0}, {0, 96}} {
		got := want
		if shrink(&got[0], &got[1]); got != want {
			t.Errorf("the sizes %v became %v", want, got)
		}
	}
}

// The linker does not report an error if a newer dragonboat renames a linked variable.
func TestDragonboatsEntrySlicesAreSmall(t *testing.T) {
	if ShrinkEntrySlices(); entrySliceSize != entriesAhead || minEntrySliceSize != entriesFree {
		t.Error("dragonboat no longer defines entrySliceSize or minEntrySliceSize in internal/raft/inmemory.go; update the names in memory.go, or delete " +
			"memory.go, which only reduces allocations")
	}
}
