package storage

import (
	"testing"

	"kvorum/internal/diskspace"
)

// TestWritersRejectedInStages checks that the least essential writers are rejected first as a disk fills up.
func TestWritersRejectedInStages(t *testing.T) {
	for _, c := range []struct {
		name string
		s    diskspace.Status
		may  []bool // reassignments, moves, clients, followers, coordinators
	}{
		{"enough", diskspace.Status{State: diskspace.Enough, Free: 1 << 40}, []bool{true, true, true, true, true}},
		{"near the threshold", diskspace.Status{State: diskspace.Enough, Free: 100 << 20, NeedFree: 80 << 20}, []bool{false, true, true, true, true}},
		{"the state decides for clients", diskspace.Status{State: diskspace.Enough, NeedFree: 80 << 20}, []bool{false, false, true, true, true}},
		{"low", diskspace.Status{State: diskspace.Low, Free: 60 << 20}, []bool{false, false, false, true, true}},
		{"full, reserve released", diskspace.Status{State: diskspace.Full, Free: 40 << 20, MinFree: 64 << 20}, []bool{false, false, false, false, true}},
		{"left to the cleaner", diskspace.Status{State: diskspace.Full, Free: 8 << 20, MinFree: 64 << 20}, []bool{false, false, false, false, false}},
		{"nothing left", diskspace.Status{State: diskspace.Full, Free: 1<<20 - 1}, []bool{false, false, false, false, false}},
	} {
		for w, want := range c.may {
			if got := hasSpace(Writer(w), c.s); got != want {
				t.Errorf("%s: writer %d: unexpected result %t", c.name, w, got)
			}
		}
	}
}
