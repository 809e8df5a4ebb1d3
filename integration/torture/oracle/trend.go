//go:build linux

package oracle

import (
	"fmt"
	"math"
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

// levelsOff compares the lowest value of the last quarter with the highest one of the first half, so that peaks during faults do not count as growth.
func (t *trend) levelsOff() error {
	n := len(t.samples)
	if n < 8 || t.samples[n-1].at-t.samples[0].at < shortestTrend {
		return nil
	}
	early, late := 0.0, math.Inf(1)
	for _, s := range t.samples[:n/2] {
		early = max(early, s.value)
	}
	for _, s := range t.samples[n*3/4:] {
		late = min(late, s.value)
	}
	if late > early*growthFactor+t.slack {
		return fmt.Errorf("at most %.0f in the first half of the samples, and at least %.0f in the last quarter", early, late)
	}
	return nil
}
