package storage

import "testing"

func TestRollsByAgeArePostponedOnlyOnASlowDisk(t *testing.T) {
	for tookMs, want := range map[int64]int{1: 100, 400: 2} {
		var nowMs int64
		p, rolls := &RollPace{NowMs: func() int64 { return nowMs }}, 0
		request := func() {
			for range 100 {
				p.run(func() { nowMs += tookMs; rolls++ })
			}
		}
		if request(); rolls != want {
			t.Errorf("with rolls of %d ms, one request rolled %d segments, want %d", tookMs, rolls, want)
		}
		nowMs += 10_000
		if request(); rolls != 2*want {
			t.Errorf("with rolls of %d ms, two requests rolled %d segments, want %d", tookMs, rolls, 2*want)
		}
	}
}
