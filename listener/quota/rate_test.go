package quota

import (
	"math"
	"testing"
)

func TestInfiniteMutationRateNeverThrottles(t *testing.T) {
	var b bucket
	b.spend(DefaultWindow, math.Inf(1), 5, 1000)
	if wait := b.throttle(DefaultWindow, math.Inf(1), 1000); wait != 0 {
		t.Errorf("throttled for %v", wait)
	}
}
