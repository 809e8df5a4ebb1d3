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
		may  []bool // clients, moves, followers, coordinators
	}{
		{"enough", diskspace.Status{State: diskspace.Enough, Free: 1 << 40}, []bool{true, true, true, true}},
		{
			"the state takes precedence over the free bytes", diskspace.Status{State: diskspace.Enough},
			[]bool{true, true, true, true},
		},
		{"low", diskspace.Status{State: diskspace.Low, Free: 60 << 20}, []bool{false, false, true, true}},
		{"full, reserve released", diskspace.Status{State: diskspace.Full, Free: 40 << 20}, []bool{false, false, false, true}},
		{"nothing left", diskspace.Status{State: diskspace.Full, Free: coordinatorMinFree - 1}, []bool{false, false, false, false}},
	} {
		for w, want := range c.may {
			if got := hasSpace(Writer(w), c.s); got != want {
				t.Errorf("%s: writer %d: unexpected result %t", c.name, w, got)
			}
		}
	}
}
