//go:build linux

package oracle

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"kvorum/integration/torture/age"
)

const (
	// shortestTrend gives every retention time to take effect several times in the first half of the samples.
	shortestTrend = 8 * age.Week
	// growthFactor lies between 1, for a constant, and 1.5, for linear growth from zero.
	growthFactor = 1.2
)

type trend struct {
	slack   float64
	samples []sample
}

type sample struct {
	at    time.Duration
	value float64
}

// levelsOff compares a low value of the last quarter with the highest one of the first half. Peaks during faults then do not count as growth, and an
// erased disk does not hide it.
func (t *trend) levelsOff() error {
	n := len(t.samples)
	if n < 8 || t.samples[n-1].at-t.samples[0].at < shortestTrend {
		return nil
	}
	byValue := func(a, b sample) int { return cmp.Compare(a.value, b.value) }
	last := slices.SortedFunc(slices.Values(t.samples[n*3/4:]), byValue)
	early, late := slices.MaxFunc(t.samples[:n/2], byValue).value, last[len(last)/3].value
	if late > early*growthFactor+t.slack {
		return fmt.Errorf("at most %.0f in the first half of the samples, and at least %.0f in most of the last quarter", early, late)
	}
	return nil
}
